#include "tools/mount_daemon/admin/vault_admin.h"

#include <spdlog/spdlog.h>

#include "kvcore/journal/vault/notes.h"
#include "kvcore/journal/vault/vaults.h"
#include "kvcore/ops/journal_status.h"
#include "tools/common/os/durable_files.h"

namespace kvfs::tools {

// The command has taken effect, so a failure here is not its failure.
void VaultAdmin::SaveAttachments() {
  const std::lock_guard lock(saving_);
  const std::string path = data_directory_ + "/" + journal::vault::kAttachmentsFileName;
  const Status saved =
      ReplaceFile(path, node_->journal()->vaults()->attachments().SerializeAsString(), 0600);
  if (!saved.ok()) {
    spdlog::warn("{}; after `kvfs rebuild`, check which vaults `kvfs status` lists",
                 saved.message());
  }
}

Task<ops::AdminResponse> VaultAdmin::Handle(ops::AdminRequest request) {
  using journal::vault::Depth;
  journal::vault::Vaults* const vaults = node_->journal()->vaults();
  const admin::VaultRequest& asked = request.vault();
  Status status;
  bool has_left_unannounced = false;
  if (asked.action() == admin::VaultRequest::ADD) {
    const auto keep = asked.has_keep_millis() ? std::optional(asked.keep_millis()) : std::nullopt;
    status = co_await vaults->Add(asked.place(), asked.phrase_secret(), keep);
  } else if (asked.action() == admin::VaultRequest::REMOVE) {
    const Result<bool> is_announced = co_await vaults->Remove(asked.place());
    status = is_announced.status();
    has_left_unannounced = is_announced.ok() && !*is_announced;
  } else if (asked.action() == admin::VaultRequest::VISIT) {
    vaults->Request(Depth::kList);
  } else {
    vaults->Request(asked.action() == admin::VaultRequest::TIDY ? Depth::kTidy : Depth::kCheck);
  }
  if (!status.ok()) {
    co_return ops::ErrorResponse(status.Annotate(asked.place()));
  }
  if (asked.action() == admin::VaultRequest::ADD || asked.action() == admin::VaultRequest::REMOVE) {
    SaveAttachments();
  }
  ops::AdminResponse response;
  *response.mutable_journal() = ops::DescribeJournal(node_);
  response.mutable_journal()->set_has_left_unannounced(has_left_unannounced);
  co_return response;
}

}  // namespace kvfs::tools
