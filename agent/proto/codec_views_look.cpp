// The views of describe, exec, logs and console.
#include "agent/proto/codec_views_parts.hpp"

namespace cierzo::api {

void fill(const FactRow& from, wire::FactRow& to) {
  to.set_about(utf8(from.about));
  to.set_name(utf8(from.name));
  to.set_value(utf8(from.value));
}
void read(const wire::FactRow& from, FactRow& to) {
  to = {from.about(), from.name(), from.value()};
}

void fill(const DescribeView& from, wire::DescribeView& to) {
  to.set_kind(utf8(from.kind));
  to.set_name(utf8(from.name));
  fill_all(from.hosts, to.mutable_hosts());
  fill_all(from.resources, to.mutable_resources());
  fill_all(from.roles, to.mutable_roles());
  fill_all(from.facts, to.mutable_facts());
  fill_all(from.next, to.mutable_next());
  fill_all(from.events, to.mutable_events());
}
void read(const wire::DescribeView& from, DescribeView& to) {
  to.kind = from.kind();
  to.name = from.name();
  read_all(from.hosts(), to.hosts);
  read_all(from.resources(), to.resources);
  read_all(from.roles(), to.roles);
  read_all(from.facts(), to.facts);
  read_all(from.next(), to.next);
  read_all(from.events(), to.events);
}

void fill(const ExecRequest& from, wire::ExecRequest& to) {
  fill_all(from.command, to.mutable_command());
  to.set_input(from.input);
}
void read(const wire::ExecRequest& from, ExecRequest& to) {
  read_all(from.command(), to.command);
  to.input = from.input();
}

void fill(const ExecView& from, wire::ExecView& to) {
  to.set_instance(utf8(from.instance));
  to.set_host(utf8(from.host));
  to.set_exit_code(from.exit_code);
  to.set_output(from.output);
  to.set_errors(from.errors);
  to.set_output_cut(from.output_cut);
  to.set_errors_cut(from.errors_cut);
  to.set_timed_out(from.timed_out);
}
void read(const wire::ExecView& from, ExecView& to) {
  to = {from.instance(), from.host(),       from.exit_code(),  from.output(),
        from.errors(),   from.output_cut(), from.errors_cut(), from.timed_out()};
}
void fill(const ExecShown& from, wire::ExecShown& to) {
  to.set_instance(utf8(from.instance));
  to.set_host(utf8(from.host));
  to.set_exit_code(from.exit_code);
  to.set_output(utf8(from.output));
  to.set_errors(utf8(from.errors));
  to.set_output_cut(from.output_cut);
  to.set_errors_cut(from.errors_cut);
  to.set_timed_out(from.timed_out);
}

void fill(const LogsRequest& from, wire::LogsRequest& to) {
  to.set_role(utf8(from.role));
  to.set_lines(from.lines);
  for (const auto& [source, bytes] : from.marks)
    (*to.mutable_marks())[utf8(source)] = number(bytes);
}
void read(const wire::LogsRequest& from, LogsRequest& to) {
  to.role = from.role();
  to.lines = from.lines();
  for (const auto& [source, bytes] : from.marks()) to.marks[source] = whole(bytes);
}

void fill(const LogPart& from, wire::LogPart& to) {
  to.set_source(utf8(from.source));
  to.set_text(utf8(from.text));
  to.set_next(number(from.next));
}
void read(const wire::LogPart& from, LogPart& to) {
  to = {from.source(), from.text(), whole(from.next())};
}

void fill(const LogsView& from, wire::LogsView& to) {
  to.set_instance(utf8(from.instance));
  to.set_host(utf8(from.host));
  fill_all(from.parts, to.mutable_parts());
  to.set_lacks(utf8(from.lacks));
}
void read(const wire::LogsView& from, LogsView& to) {
  to.instance = from.instance();
  to.host = from.host();
  read_all(from.parts(), to.parts);
  to.lacks = from.lacks();
}

void fill(const ConsoleRequest& from, wire::ConsoleRequest& to) {
  to.set_session(utf8(from.session));
  to.set_input(from.input);
  to.set_take(from.take);
  to.set_close(from.close);
}
void read(const wire::ConsoleRequest& from, ConsoleRequest& to) {
  to = {from.session(), from.input(), from.take(), from.close()};
}

void fill(const ConsoleView& from, wire::ConsoleView& to) {
  to.set_session(utf8(from.session));
  to.set_host(utf8(from.host));
  to.set_output(from.output);
}
void read(const wire::ConsoleView& from, ConsoleView& to) {
  to = {from.session(), from.host(), from.output()};
}

}  // namespace cierzo::api
