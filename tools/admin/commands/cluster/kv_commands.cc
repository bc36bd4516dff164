#include "tools/admin/commands/cluster/kv_commands.h"

#include <cerrno>
#include <cstdio>
#include <memory>
#include <system_error>

#include "kvcore/ops/kv_context.h"
#include "tools/admin/commands/common/standard_error.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/render/key_text.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/render_kv.h"

namespace kvfs::tools {
namespace {

Result<ops::AdminResponse> AskKvCoordinator(const AdminFlags& flags,
                                            const ops::AdminRequest& request) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  return asker->Ask(request);
}

// Reads one byte beyond the limit at most, since the stream may be endless.
Result<Bytes> ReadKvValue(std::FILE* stream, const std::string& name) {
  Bytes value(ops::kMaxKvValueBytes + 1, '\0');
  value.resize(std::fread(value.data(), 1, value.size(), stream));
  if (std::ferror(stream) != 0) {
    const std::string cause = std::generic_category().message(errno);
    return Status::IoError("cannot read " + name + ": " + cause);
  }
  if (value.size() > ops::kMaxKvValueBytes) {
    return Status::InvalidArgument(name + " exceeds 1 MiB, the limit of a value; split it");
  }
  return value;
}

Result<Bytes> KvValueOf(const KvFlags& kv) {
  if (kv.value.has_value() == !kv.file.empty()) {
    return Status::InvalidArgument("pass either VALUE, or --file FILE (- for standard input)");
  }
  if (kv.value.has_value()) {
    return *kv.value;
  }
  if (kv.file == "-") {
    return ReadKvValue(stdin, "standard input");
  }
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(kv.file.c_str(), "rbe"),
                                                             &std::fclose);
  if (file == nullptr) {
    const std::string cause = std::generic_category().message(errno);
    return Status::IoError("cannot open " + kv.file + ": " + cause);
  }
  return ReadKvValue(file.get(), kv.file);
}

// Fills the fields that a put and a delete share.
template <typename Request>
Status FillKvWrite(const KvFlags& kv, Request* request) {
  KVFS_ASSIGN_OR_RETURN(*request->mutable_pk(), ParseKey(kv.pk));
  KVFS_ASSIGN_OR_RETURN(*request->mutable_ck(), ParseKey(kv.ck));
  request->set_force(kv.force);
  request->set_level(kv.level);
  request->set_if_unchanged(kv.if_unchanged);
  if (kv.context.has_value()) {
    request->set_context(*kv.context);
  }
  return Status::Ok();
}

int PrintKvWritten(const AdminFlags& flags, nlohmann::json answer, const std::string& note) {
  if (flags.json) {
    answer["note"] = note;
    PrintJson(answer);
  } else if (!note.empty()) {
    PrintToStderr("note: " + note);
  }
  return kExitOk;
}

}  // namespace

Result<int> KvGetCommand(const AdminFlags& flags, const KvFlags& kv) {
  ops::AdminRequest request;
  KVFS_ASSIGN_OR_RETURN(*request.mutable_kv_get()->mutable_pk(), ParseKey(kv.pk));
  KVFS_ASSIGN_OR_RETURN(*request.mutable_kv_get()->mutable_ck(), ParseKey(kv.ck));
  request.mutable_kv_get()->set_level(kv.level);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskKvCoordinator(flags, request));
  if (!response.kv_get().has_item()) {
    return Status::NotFound("there is no item '" + kv.ck + "' under partition key '" + kv.pk + "'");
  }
  const admin::KvItem& item = response.kv_get().item();
  const bool has_siblings = item.siblings_size() != 1;
  if (flags.json) {
    PrintJson(KvItemJson(item));
  } else if (has_siblings && kv.is_raw) {
    return Status::Conflict("item '" + kv.ck + "' has " + std::to_string(item.siblings_size()) +
                            " siblings; --json prints all their values");
  } else if (has_siblings || kv.shows_versions) {
    PrintRaw(KvVersionsText(item));
  } else {
    PrintRaw(item.siblings(0).value() + (kv.is_raw ? "" : "\n"));
  }
  return kExitOk;
}

Result<int> KvPutCommand(const AdminFlags& flags, const KvFlags& kv) {
  ops::AdminRequest request;
  KVFS_RETURN_IF_ERROR(FillKvWrite(kv, request.mutable_kv_put()));
  KVFS_ASSIGN_OR_RETURN(*request.mutable_kv_put()->mutable_value(), KvValueOf(kv));
  KVFS_ASSIGN_OR_RETURN(const auto response, AskKvCoordinator(flags, request));
  return PrintKvWritten(flags, {{"done", "put"}, {"context", response.kv_put().context()}},
                        response.kv_put().note());
}

Result<int> KvDeleteCommand(const AdminFlags& flags, const KvFlags& kv) {
  ops::AdminRequest request;
  KVFS_RETURN_IF_ERROR(FillKvWrite(kv, request.mutable_kv_delete()));
  KVFS_ASSIGN_OR_RETURN(const auto response, AskKvCoordinator(flags, request));
  return PrintKvWritten(flags, {{"done", "delete"}}, response.kv_delete().note());
}

Result<int> KvScanCommand(const AdminFlags& flags, const KvFlags& kv) {
  ops::AdminRequest request;
  admin::KvScanRequest* const scan = request.mutable_kv_scan();
  KVFS_ASSIGN_OR_RETURN(*scan->mutable_pk(), ParseKey(kv.pk));
  KVFS_ASSIGN_OR_RETURN(*scan->mutable_begin(), ParseKey(kv.begin));
  KVFS_ASSIGN_OR_RETURN(*scan->mutable_end(), ParseKey(kv.end));
  scan->set_limit(kv.limit);
  scan->set_level(kv.level);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskKvCoordinator(flags, request));
  if (flags.json) {
    PrintJson(KvPageJson(response.kv_scan()));
  } else {
    PrintText(KvPageText(response.kv_scan()));
  }
  return kExitOk;
}

}  // namespace kvfs::tools
