// What is declared and how it changes, as messages and back: the part of codec_views.hpp that has
// resources in it.
#include <utility>

#include "agent/proto/codec.hpp"
#include "agent/proto/codec_views.hpp"

namespace cierzo::api {
namespace {

void fill_texts(const std::vector<std::string>& from,
                google::protobuf::RepeatedPtrField<std::string>* to) {
  for (const std::string& text : from) *to->Add() = utf8(text);
}

}  // namespace

void fill(const ChangeRow& from, wire::ChangeRow& to) {
  to.set_name(utf8(from.name));
  to.set_change(utf8(from.change));
  fill_texts(from.details, to.mutable_details());
  fill_texts(from.effects, to.mutable_effects());
  to.set_removes_disks(from.removes_disks);
  to.set_ensure(utf8(from.ensure));
  to.set_before(utf8(from.before));
}
void read(const wire::ChangeRow& from, ChangeRow& to) {
  to = {from.name(),
        from.change(),
        {from.details().begin(), from.details().end()},
        {from.effects().begin(), from.effects().end()},
        from.removes_disks(),
        from.ensure(),
        from.before()};
}

void fill(const HistoryView& from, wire::HistoryView& to) {
  for (const RevisionRow& row : from.revisions) {
    wire::RevisionRow& made = *to.add_revisions();
    made.set_revision(row.revision);
    made.set_time(utf8(row.time));
    made.set_who(utf8(row.who));
    made.set_what(utf8(row.what));
    fill_texts(row.details, made.mutable_details());
  }
}
void read(const wire::HistoryView& from, HistoryView& to) {
  for (const wire::RevisionRow& row : from.revisions()) {
    to.revisions.push_back({row.revision(),
                            row.time(),
                            row.who(),
                            row.what(),
                            {row.details().begin(), row.details().end()}});
  }
}

void fill(const BackupView& from, wire::BackupView& to) {
  to.set_format(utf8(from.format));
  to.set_time(utf8(from.time));
  to.set_software(utf8(from.software));
  for (const HostChange& host : from.hosts) fill(host, *to.add_hosts());
  fill(from.declared, *to.mutable_declared());
}
void read(const wire::BackupView& from, BackupView& to, std::string& error) {
  to.format = from.format();
  to.time = from.time();
  to.software = from.software();
  for (const wire::HostChange& host : from.hosts()) read(host, to.hosts.emplace_back());
  read(from.declared(), to.declared, error);
}

// Resources and types have one encoding, with its checks, in codec.hpp: what it makes is taken
// apart again here.
void fill(const ApplyRequest& from, wire::ApplyRequest& to) {
  for (const Resource& resource : from.resources) {
    to.add_resources()->ParseFromString(encode_resource(resource));
  }
  for (const auto& [name, files] : from.types) {
    (*to.mutable_types())[name].ParseFromString(encode_type_files(files));
  }
  for (const auto& [name, places] : from.places) {
    wire::Places& made = (*to.mutable_places())[name];
    made.set_title(places.title);
    made.set_first_mac(places.first_mac);
    made.mutable_addresses()->insert(places.addresses.begin(), places.addresses.end());
  }
  for (const auto& [name, before] : from.planned) (*to.mutable_planned())[utf8(name)] = before;
  to.set_new_disks(from.new_disks);
  for (const auto& [name, revision] : from.rollback)
    (*to.mutable_rollback())[utf8(name)] = revision;
}
void read(const wire::ApplyRequest& from, ApplyRequest& to, std::string& error) {
  for (const wire::ResourceRecord& record : from.resources()) {
    auto resource = decode_resource(record.SerializeAsString(), error);
    if (!resource) return;
    to.resources.push_back(std::move(*resource));
  }
  for (const auto& [name, record] : from.types()) {
    auto files = decode_type_files(record.SerializeAsString(), error);
    if (!files) return;
    to.types[name] = std::move(*files);
  }
  for (const auto& [name, places] : from.places()) {
    to.places[name] = {
        places.title(), places.first_mac(), {places.addresses().begin(), places.addresses().end()}};
  }
  to.planned.insert(from.planned().begin(), from.planned().end());
  to.new_disks = from.new_disks();
  to.rollback.insert(from.rollback().begin(), from.rollback().end());
}

}  // namespace cierzo::api
