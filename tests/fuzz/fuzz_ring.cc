// Layouts, the messages by which the next one is agreed on ('m'), and what a node keeps of that
// ('s'). The first byte says what the rest is. Whatever decodes encodes to the same bytes.
// 'f' is a table of feature levels.
#include "kvcore/node/features/feature_table.h"
#include "kvcore/ring/layout_agreement.h"
#include "tests/fuzz/check.h"
#include "tests/fuzz/targets.h"

namespace kvfs::fuzz {
namespace {

template <typename Decoded>
void RoundTrip(const Decoded& decoded, ByteView input) {
  if (!decoded.ok()) {
    FUZZ_CHECK(decoded.status().code() == Code::kCorruption);
    return;
  }
  FUZZ_CHECK(Encode(*decoded) == input);
}

// A node must be able to load what it has merged from a peer.
void FuzzFeatureTable(ByteView input) {
  const auto received = node::DecodeFeatureTable(Bytes(input));
  if (received.ok()) {
    node::FeatureTable table;
    table.Merge(*received);
    table.Advance(1, {}, {1, 2});
    const auto loaded = node::DecodeFeatureTable(node::EncodeFeatureTable(table));
    FUZZ_CHECK(loaded.ok() && *loaded == table);
  }
}

}  // namespace

void FuzzRing(const uint8_t* data, size_t size) {
  if (size == 0) {
    return;
  }
  const ByteView input(reinterpret_cast<const char*>(data) + 1, size - 1);
  switch (data[0]) {
    case 'l':
      RoundTrip(ring::DecodeLayout(input), input);
      break;
    case 'm':
      RoundTrip(ring::DecodeAgreementMessage(input), input);
      break;
    case 's':
      RoundTrip(ring::DecodeAgreementState(input), input);
      break;
    case 'f':
      FuzzFeatureTable(input);
      break;
    default:
      break;
  }
}

}  // namespace kvfs::fuzz
