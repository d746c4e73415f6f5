// Owning wrappers for libvirt's handles and errors. Only this directory includes it.
#pragma once
#include <libvirt/libvirt.h>
#include <libvirt/virterror.h>

#include <cstdlib>
#include <memory>
#include <string>

#include "resources/os/error.hpp"

namespace cierzo::libvirt {

struct FreeDomain {
  void operator()(virDomainPtr domain) const { virDomainFree(domain); }
};
using Domain = std::unique_ptr<virDomain, FreeDomain>;

struct FreeText {
  void operator()(char* text) const { std::free(text); }
};
using Text = std::unique_ptr<char, FreeText>;

// Any other object, with the function that frees it.
template <class Object>
using Owned = std::unique_ptr<Object, int (*)(Object*)>;

// A copy of this thread's last libvirt error. The next call overwrites it, so read it right after
// the failed call, before anything is freed.
struct Error {
  int code = VIR_ERR_OK;
  std::string text;
};
[[nodiscard]] inline Error last_error() {
  const virErrorPtr error = virGetLastError();
  if (error == nullptr) return {VIR_ERR_OK, "no reason given"};
  return {error->code, error->message != nullptr ? error->message : "no reason given"};
}

}  // namespace cierzo::libvirt
