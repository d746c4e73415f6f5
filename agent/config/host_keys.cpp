#include "agent/config/host_keys.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zmq.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <sstream>

#include "manifests/text_file.hpp"
#include "resources/os/unique_fd.hpp"

namespace cierzo {
namespace {

// The public example keys of zmq_curve(7), zmq_curve_keypair(3) and libzmq's tests.
constexpr std::array<std::string_view, 4> well_known = {
    "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID", "D:)Q[IlAW!ahhC2ac:9*A}h:p?([4%wOTJ%JR%cs",
    "rq:rM>}U?@Lns47E1%kR.o@n%FcmmsL/@{H8]yf7", "JTKVSB%%)wK0E.X)V>+}o?pNmC{O&4W4b!Ni{Lh6"};

// The cluster would reject a member that only creates a new key.
constexpr const char* missing_key_advice =
    "; on a new host, create one with agentctl keygen. On a cluster member, restore the file, or "
    "see docs/guides/hosts.md#replace-a-lost-key";

[[noreturn]] void refuse(const std::string& path, const std::string& why) {
  throw KeyError(path + ": " + why);
}

std::string text_of(int fd, const std::string& path) {
  std::string text;
  char block[4096];
  while (true) {
    const ssize_t got = ::read(fd, block, sizeof block);
    if (got < 0) refuse(path, std::string("cannot be read: ") + std::strerror(errno));
    if (got == 0) return text;
    text.append(block, static_cast<std::size_t>(got));
    if (text.size() > 64 * 1024)
      refuse(path, std::string("is too long for a key file") + missing_key_advice);
  }
}

}  // namespace

KeyPair generate_keys() {
  char public_key[key_characters + 1];
  char secret_key[key_characters + 1];
  if (zmq_curve_keypair(public_key, secret_key) != 0) {
    throw KeyError("libzmq was built without CURVE support; install Debian's libzmq5");
  }
  return {public_key, secret_key};
}

std::string public_key_of(const std::string& secret_key) {
  if (const auto problem = key_error(secret_key)) throw KeyError("the secret key " + *problem);
  char public_key[key_characters + 1];
  if (zmq_curve_public(public_key, secret_key.c_str()) != 0)
    throw KeyError("the secret key is not a CURVE key");
  return public_key;
}

std::optional<std::string> key_error(std::string_view key) {
  if (key.size() != key_characters) {
    return "must have 40 characters, got " + std::to_string(key.size());
  }
  for (const std::string_view known : well_known) {
    if (key == known)
      return "is a public example from the ZeroMQ manual; create a key with agentctl keygen";
  }
  std::array<std::uint8_t, 32> bytes;
  if (zmq_z85_decode(bytes.data(), std::string(key).c_str()) == nullptr) {
    return "is not valid Z85; create a key with agentctl keygen";
  }
  return std::nullopt;
}

std::string read_secret_key(const std::string& path) {
  const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY));
  if (file.get() < 0) {
    refuse(path, std::string("cannot be opened: ") + std::strerror(errno) + missing_key_advice);
  }
  struct stat status {};
  if (::fstat(file.get(), &status) != 0 || !S_ISREG(status.st_mode))
    refuse(path, "is not a regular file");
  if ((status.st_mode & (S_IRWXG | S_IRWXO)) != 0) {
    refuse(path,
           "is accessible to other users; run chmod 600 on it, and replace the key if someone "
           "could have read it");
  }

  std::istringstream lines(manifests::plain_text(text_of(file.get(), path)));
  std::string line;
  std::string key;
  while (std::getline(lines, line)) {
    const std::size_t last = line.find_last_not_of(" \t\r");
    line.erase(last == std::string::npos ? 0 : last + 1);
    if (line.empty()) continue;
    if (line[0] == '#' && key_error(line)) continue;  // A Z85 key may start with '#' too.
    if (!key.empty()) refuse(path, "contains more than one key");
    key = line;
  }
  if (key.empty()) refuse(path, std::string("contains no key") + missing_key_advice);
  if (const auto problem = key_error(key)) refuse(path, "the key " + *problem);
  return key;
}

void write_secret_key(const std::string& path, const KeyPair& keys) {
  const UniqueFd file(
      ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR));
  if (file.get() < 0) {
    const bool exists = errno == EEXIST;
    refuse(path,
           exists
               ? "already exists and was not overwritten, because the key is this host's identity"
               : std::string("cannot be created: ") + std::strerror(errno));
  }
  const std::string text = "# Secret key of this host. Its public key: " + keys.public_key + "\n" +
                           keys.secret_key + "\n";
  const bool written =
      ::write(file.get(), text.data(), text.size()) == static_cast<ssize_t>(text.size()) &&
      ::fsync(file.get()) == 0;
  if (!written) {
    const int error = errno;
    ::unlink(path.c_str());
    refuse(path, std::string("cannot be written: ") + std::strerror(error));
  }
}

}  // namespace cierzo
