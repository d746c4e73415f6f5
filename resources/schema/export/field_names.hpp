// The keys of the mappings inside a manifest, which their parsers and the JSON Schema share.
#pragma once

#include <string>
#include <vector>

namespace cierzo {

inline const std::vector<std::string> volume_fields = {"size",   "mount", "thin",
                                                       "target", "bus",   "serial"};
inline const std::vector<std::string> backup_fields = {"repo", "every",  "at",    "time_zone",
                                                       "keep", "verify", "roles", "exclude"};
inline const std::vector<std::string> interface_fields = {"ip",   "ips", "ipv6", "network",
                                                          "vlan", "mac", "macs"};
inline const std::vector<std::string> overflow_fields = {"cloud", "max",  "image",       "types",
                                                         "spot",  "only", "return_after"};
inline const std::vector<std::string> autoscale_fields = {
    "min",     "max",        "metric",    "queue",          "program",      "target", "headroom",
    "running", "high_water", "low_water", "scale_in_delay", "time_windows", "warm"};

}  // namespace cierzo
