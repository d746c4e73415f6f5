#include "tests/simulation/cluster/declared.hpp"

#include <array>
#include <cstddef>

namespace cierzo::simulation {
namespace {

// A type's single-instance roles, and the role that gets all other instances.
struct Shape {
  const char* type;
  std::array<const char*, 2> singles;  // Null if unused.
  const char* many;
};
constexpr std::array<Shape, 3> shapes = {{{"torque", {"head", nullptr}, "compute"},
                                          {"web", {"balancer", "database"}, "server"},
                                          {"appscale", {"controller", nullptr}, "servers"}}};

const Shape& shape_of(const Declared& declared) { return shapes[declared.number % shapes.size()]; }

}  // namespace

std::string name_of(const Declared& declared) { return "r" + std::to_string(declared.number); }

std::string manifest(const Declared& declared, bool running) {
  const Shape& shape = shape_of(declared);
  const std::string block = "10." + std::to_string(declared.number) + ".0.";
  // A shared disk is the image itself, so each VM has its own.
  const auto images = [&](const char* key, unsigned first, unsigned end) {
    std::string end_of_role = declared.stateless ? ", stateful: false}\n" : "}\n";
    const bool is_last_single = end == (shape.singles[1] == nullptr ? 1U : 2U);
    if (declared.replicated == Declared::Replicated::all ||
        (declared.replicated == Declared::Replicated::one && is_last_single)) {
      end_of_role = std::string(", stateful: true, disk_mode: replicated") +
                    (declared.three_copies ? ", copies: 3" : "") +
                    (is_last_single ? ", volumes: {logs: {size: 1G, mount: /var/log}}}\n" : "}\n");
    }
    const bool is_balancer = first == 0 && !is_last_single;
    if (declared.standby &&
        (is_last_single || (is_balancer && declared.replicated == Declared::Replicated::one)))
      end_of_role.insert(0, ", standby: true");
    if (!declared.shared) return ", image: mini.qcow2" + end_of_role;
    std::string list;
    for (unsigned i = first; i < end; ++i) {
      list += (list.empty() ? "/shared/" : ", /shared/") + block + std::to_string(10 + i);
    }
    const bool is_single = std::string(key) == "image";
    return std::string(", ") + key + ": " + (is_single ? list : "[" + list + "]") + end_of_role;
  };
  std::string text = std::string(shape.type) + ":\n  " + name_of(declared) +
                     ":\n    ensure: " + (running ? "running" : "stopped") + "\n" +
                     (declared.shared ? "    disk_mode: shared\n" : "    disk_mode: local\n");
  unsigned singles = 0;
  for (const char* role : shape.singles) {
    if (role == nullptr) continue;
    text += std::string("    ") + role + ": {ip: " + block + std::to_string(10 + singles) +
            images("image", singles, singles + 1);
    ++singles;
  }
  return text + "    " + shape.many + ": {ips: " + block + std::to_string(10 + singles) + "-" +
         block + std::to_string(9 + declared.instances) +
         images("images", singles, declared.instances);
}

std::set<InstanceName> instances_of(const Declared& declared) {
  const Shape& shape = shape_of(declared);
  const std::string prefix = name_of(declared) + "-";
  std::set<InstanceName> names;
  for (const char* role : shape.singles) {
    if (role != nullptr) names.insert({prefix + role + "-1"});
  }
  const std::size_t singles = names.size();
  for (std::size_t i = 1; i <= declared.instances - singles; ++i) {
    names.insert({prefix + shape.many + "-" + std::to_string(i)});
  }
  return names;
}

std::set<InstanceName> replicated_instances_of(const Declared& declared) {
  if (declared.replicated == Declared::Replicated::none) return {};
  if (declared.replicated == Declared::Replicated::all) return instances_of(declared);
  const auto& singles = shape_of(declared).singles;
  return {{name_of(declared) + "-" + singles[singles[1] == nullptr ? 0 : 1] + "-1"}};
}

}  // namespace cierzo::simulation
