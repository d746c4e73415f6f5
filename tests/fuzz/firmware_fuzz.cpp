// Fuzzes the records of firmware state, and the patches of UEFI variables. The input also gets the
// digests that a fuzzer cannot guess, and that the writer of a backup can compute.
#include <cstdint>
#include <cstdlib>

#include "resources/common/digest.hpp"
#include "resources/firmware/state.hpp"
#include "resources/firmware/unsaved_variables.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace cierzo;
  using namespace cierzo::firmware;
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  (void)decode_record(bytes);
  const auto state = decode_record("cierzo firmware 1\n" + sha256(bytes) + "\n" +
                                   std::to_string(size) + "\n" + bytes);
  if (state && decode_volume(encode_volume(*state)).state != state) std::abort();

  const std::string saved(size, '\xff');
  (void)apply_patch("\n" + sha256("uuid" + saved) + "\n" + bytes, "uuid", saved);
  if (bytes != saved && apply_patch(make_patch("uuid", {saved}, bytes), "uuid", saved) != bytes)
    std::abort();
  return 0;
}
