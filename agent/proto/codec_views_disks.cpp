// The views of `agentctl disk`.
#include "agent/proto/codec_views_parts.hpp"

namespace cierzo::api {

void fill(const DiskRow& from, wire::DiskRow& to) {
  to.set_id(utf8(from.id));
  to.set_instance(utf8(from.instance));
  to.set_host(utf8(from.host));
  to.set_image(utf8(from.image));
  to.set_stateful(from.stateful);
  to.set_bytes(number(from.bytes));
  to.set_retained_at(from.retained_at);
  to.set_expires_at(from.expires_at);
  to.set_reason(utf8(from.reason));
  to.set_restoring(from.restoring);
}
void read(const wire::DiskRow& from, DiskRow& to) {
  to = {from.id(),       from.instance(),     from.host(),        from.image(),
        from.stateful(), whole(from.bytes()), from.retained_at(), from.expires_at(),
        from.reason(),   from.restoring()};
}

void fill(const DisksView& from, wire::DisksView& to) {
  fill_all(from.disks, to.mutable_disks());
  fill_all(from.warnings, to.mutable_warnings());
}
void read(const wire::DisksView& from, DisksView& to) {
  read_all(from.disks(), to.disks);
  read_all(from.warnings(), to.warnings);
}

void fill(const DiskRequest& from, wire::DiskRequest& to) {
  to.set_instance(utf8(from.instance));
  to.set_id(utf8(from.id));
  to.set_dry_run(from.dry_run);
}
void read(const wire::DiskRequest& from, DiskRequest& to) {
  to = {from.instance(), from.id(), from.dry_run()};
}

}  // namespace cierzo::api
