// An LD_PRELOAD library that answers the QMP command blockdev-set-active without sending it.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>

int virDomainQemuMonitorCommand(void* domain, const char* command, char** result, unsigned flags) {
  if (strstr(command, "blockdev-set-active") != NULL) {
    *result = strdup("{\"return\": {}}");
    return 0;
  }
  int (*real)(void*, const char*, char**, unsigned) = dlsym(RTLD_NEXT, __func__);
  return real(domain, command, result, flags);
}
