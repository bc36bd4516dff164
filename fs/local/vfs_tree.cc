#include "fs/local/vfs_tree.h"

#include "fs/model/posix.h"

namespace kvfs::fs {

Task<FsResult<HeldNode>> HoldNode(Vfs* vfs, Task<FsResult<NodeReply>> reply) {
  KVFS_CO_ASSIGN_OR_RETURN(const NodeReply node, co_await reply);
  co_return HeldNode(new Attr(node.attr), [vfs](const Attr* attr) {
    vfs->Forget(attr->ino, 1);
    delete attr;
  });
}

Task<FsResult<std::vector<DirEntry>>> ListEntries(Vfs* vfs, Ino directory, size_t limit) {
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t handle, co_await vfs->OpenDirectory(directory));
  std::vector<DirEntry> entries;
  const DirSink take = [&](const DirEntry& entry, const Attr* /*attr*/) {
    entries.push_back(entry);
    return entries.size() < limit;
  };
  constexpr uint64_t kAfterDots = 2;
  const Errno read =
      co_await vfs->ReadDirectory(directory, handle, kAfterDots, /*with_attrs=*/false, take);
  const Errno released = co_await vfs->ReleaseDirectory(directory, handle);
  KVFS_CO_RETURN_IF_ERROR(read.ok() ? released : read);
  co_return entries;
}

Task<Errno> WalkTree(Vfs* vfs, Ino parent, Bytes name, const TreeVisitor* visit, HeldNode top) {
  std::vector<TreeEntry> stack(1, {parent, std::move(name), nullptr});
  while (!stack.empty()) {
    TreeEntry& entry = stack.back();
    if (entry.node != nullptr) {
      const Errno visited = co_await (*visit)(&entry);
      KVFS_CO_RETURN_IF_ERROR(visited);
      stack.pop_back();
      continue;
    }
    FsResult<HeldNode> node = std::exchange(top, nullptr);
    if (*node == nullptr) {
      node = co_await HoldNode(vfs, vfs->Lookup(entry.parent, entry.name));
    }
    if (!node.ok()) {
      KVFS_CO_RETURN_IF_ERROR(node.error() == Errno(ENOENT) ? Errno() : node.error());
      stack.pop_back();
      continue;
    }
    entry.node = *node;
    if (S_ISDIR((*node)->mode)) {
      KVFS_CO_ASSIGN_OR_RETURN(auto children, co_await ListEntries(vfs, (*node)->ino));
      for (DirEntry& child : children) {
        stack.push_back({(*node)->ino, std::move(child.name), nullptr});
      }
    }
  }
  co_return Errno();
}

Task<Errno> RemoveEntry(Vfs* vfs, const TreeEntry* entry) {
  return S_ISDIR(entry->node->mode) ? vfs->RemoveDirectory(entry->parent, entry->name)
                                    : vfs->Unlink(entry->parent, entry->name);
}

Task<Errno> RemoveTreeAt(Vfs* vfs, Ino parent, Bytes name) {
  const TreeVisitor remove = std::bind_front(RemoveEntry, vfs);
  co_return co_await WalkTree(vfs, parent, std::move(name), &remove);
}

}  // namespace kvfs::fs
