// What an inviting machine tells the holder of a token about its files, so that `join --adopt` can
// say what it would do (doc/design/members.md). It tells the shared ignore list, and of the files
// only hashes, so that no name can be read off.
#pragma once

#include "kvcore/node/cluster_node.h"

namespace kvfs::tools {

// The values of TreePreview.contents that stand for no content.
enum PreviewMark : uint8_t {
  kWasDeleted,  // history has a file there, and the tree has none
  kIsDirectory,
  kIsUnknown,  // only reading the file would tell
};

// `path` begins with a slash, and `code` is the invitation's.
uint64_t PreviewOfPath(ByteView code, ByteView path);
// Takes the result of fs::ContentDigest().
uint64_t PreviewOfContent(ByteView digest);

// Returns an encoded admin::TreePreview.
Task<Result<Bytes>> PreviewTree(node::ClusterNode* node, Bytes code);

}  // namespace kvfs::tools
