// Subject: an inode as it would be shown, wherever its names are; and how a record is taken apart
// into facts and put together again. Pure.
#pragma once

#include <map>
#include <optional>

#include "fs/model/posix_acl.h"
#include "fs/tree/facts.h"

namespace kvfs::fs::derive {

using Xattrs = std::map<Bytes, Bytes>;

struct Subject {
  pb::Inode record;  // without links
  Bytes bytes;       // inline content, a patch, or the target of a symlink
  Bytes withheld;    // if not empty, the machine lacks those bytes, and this is their digest
  Xattrs xattrs;
  VersionStamp stamp;  // of the content
  Ino source = 0;      // the inode whose facts it comes from
};

// The parts of a record that the two registers hold.
pb::Inode AttributesPart(pb::Inode record);
pb::Inode ContentPart(const pb::Inode& record);

// Returns the attributes and xattrs that the siblings come to, or nullopt if the inode has none.
// Ignores an mtime that was set at one of the times `outvoted`, by a content that has lost.
std::optional<Subject> JoinAttributes(const InodeFacts& inode,
                                      const std::vector<client::HybridTime>& outvoted = {});

// Makes the ACL agree with the mode, and the record's summary with the xattrs.
void AlignXattrs(Subject* subject);
std::optional<PosixAcl> AccessAclOf(const Subject& subject);

}  // namespace kvfs::fs::derive
