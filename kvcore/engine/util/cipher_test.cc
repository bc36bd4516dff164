#include "kvcore/engine/util/cipher.h"

#include <gtest/gtest.h>

#include <set>
#include <thread>
#include <vector>

namespace kvfs::engine {
namespace {

constexpr SealedPlace kPlace{SealedKind::kData, 7, 4096, 0};

Bytes Seal(const Cipher& cipher, const SealedPlace& place, ByteView plain) {
  Bytes sealed(plain.size() + Cipher::kOverheadBytes, '\0');
  std::copy(plain.begin(), plain.end(), sealed.data() + Cipher::kFrontBytes);
  cipher.Seal(place, plain.size(), sealed.data());
  return sealed;
}

bool Opens(const Cipher& cipher, const SealedPlace& place, ByteView sealed, ByteView plain) {
  Bytes out(sealed.size(), '\0');
  return cipher.Open(place, sealed, out.data()) &&
         ByteView(out).substr(0, sealed.size() - Cipher::kOverheadBytes) == plain;
}

std::shared_ptr<const SecretKey> NewKey() {
  return std::make_shared<const SecretKey>(SecretKey::Random());
}

TEST(CipherTest, OpensWhatAnyCipherOfTheKeySealed) {
  const auto key = NewKey();
  const Cipher one(key);
  const Cipher other(key);
  for (const Bytes& plain : {Bytes(), Bytes("a"), Bytes(100'000, 'b')}) {
    const Bytes sealed = Seal(one, kPlace, plain);
    EXPECT_TRUE(Opens(one, kPlace, sealed, plain));
    EXPECT_TRUE(Opens(other, kPlace, sealed, plain));
    EXPECT_FALSE(Opens(Cipher(NewKey()), kPlace, sealed, plain));
    EXPECT_TRUE(Opens(one, kPlace, sealed, plain));  // after another key in this thread
  }
}

TEST(CipherTest, EveryBitAndThePlaceCount) {
  const Cipher cipher(NewKey());
  const Bytes plain = "some bytes";
  const Bytes sealed = Seal(cipher, kPlace, plain);
  for (size_t bit = 0; bit < 8 * sealed.size(); ++bit) {
    Bytes changed = sealed;
    changed[bit / 8] = static_cast<char>(changed[bit / 8] ^ (1 << bit % 8));
    EXPECT_FALSE(Opens(cipher, kPlace, changed, plain)) << bit;
  }
  for (size_t size = 0; size < sealed.size(); ++size) {
    Bytes out(sealed.size(), '\0');
    EXPECT_FALSE(cipher.Open(kPlace, ByteView(sealed).substr(0, size), out.data())) << size;
  }
  for (const SealedPlace& place :
       {SealedPlace{SealedKind::kIndex, 7, 4096, 0}, SealedPlace{SealedKind::kData, 8, 4096, 0},
        SealedPlace{SealedKind::kData, 7, 0, 0}, SealedPlace{SealedKind::kData, 7, 4096, 1}}) {
    EXPECT_FALSE(Opens(cipher, place, sealed, plain));
  }
}

// Salt and count are the nonce.
TEST(CipherTest, NoNonceComesTwice) {
  const auto key = NewKey();
  const Cipher one(key);
  const Cipher other(key);
  constexpr int kThreads = 4;
  constexpr int kEach = 500;
  std::vector<std::vector<Bytes>> seen(kThreads);
  std::vector<std::thread> threads;
  for (int i = 0; i < kThreads; ++i) {
    threads.emplace_back([&, i] {
      for (int n = 0; n < kEach; ++n) {
        seen[i].push_back(
            Seal(n % 2 == 0 ? one : other, kPlace, "same").substr(0, Cipher::kFrontBytes));
      }
    });
  }
  std::set<Bytes> all;
  for (int i = 0; i < kThreads; ++i) {
    threads[i].join();
    all.insert(seen[i].begin(), seen[i].end());
  }
  EXPECT_EQ(all.size(), size_t{kThreads * kEach});
}

TEST(SecretKeyTest, ParsesDigitsAndTellsNothing) {
  const std::string digits(64, 'a');
  const auto key = SecretKey::Parse(digits + "\n");
  ASSERT_TRUE(key.ok());
  EXPECT_EQ(key->data()[0], 0xaa);
  for (const std::string& wrong : {std::string(), std::string("  \n"), digits.substr(1),
                                   digits + "a", "x" + digits.substr(1), digits + " " + digits}) {
    const auto refused = SecretKey::Parse(wrong);
    ASSERT_FALSE(refused.ok()) << wrong;
    EXPECT_EQ(refused.error().message().find("aaa"), std::string::npos);
  }
}

}  // namespace
}  // namespace kvfs::engine
