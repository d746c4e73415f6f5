// Keeps the parts of a screen up to date until the user leaves it.
import {draw, make} from "../lib/dom.js";
import {age} from "../lib/format.js";
import {banner, note} from "../lib/widgets.js";
import {announce, listeners, seen} from "./store.js";
import {silence_ms} from "./stream.js";

const retry_ms = 15000;

export class View {
  is_open = true;
  #cleanups = [];

  on_close(cleanup) { this.#cleanups.push(cleanup); }

  close() {
    this.is_open = false;
    for (const cleanup of this.#cleanups) cleanup();
  }

  // Calls `update` now, after each change, and every second.
  on_change(update) {
    listeners.add(update);
    this.on_close(() => listeners.delete(update));
    update();
  }

  // Keeps one child in `parent` for each of `items()`, and returns `parent`.
  list(parent, items, build) {
    this.on_change(() => draw(parent, items(), build));
    return parent;
  }

  // Returns an element that shows build(select()). It is built again when the JSON of select()
  // changes.
  live(select, build) {
    return this.list(make("div"), () => [{key: "only", data: select()}],
                     ({data}) => make("div", {}, build(data)));
  }

  // Calls `load` every `every_ms` while the page is visible, and at once when the JSON of `cause()`
  // changes. Returns an object with the last `value`, its time `at`, and the `error` of the last
  // attempt.
  poll(load, every_ms = 10000, cause = () => seen.changes) {
    const result = {value: null, at: 0, error: null, loading_since: 0};
    let next = 0, loaded_for;
    this.on_change(async () => {
      const now_for = JSON.stringify(cause());
      if (result.loading_since || document.hidden || (Date.now() < next && now_for === loaded_for))
        return;
      [result.loading_since, loaded_for] = [Date.now(), now_for];
      Object.assign(
        result,
        await load().then((value) => ({value, at: Date.now(), error: null}), (error) => ({error})),
        {loading_since: 0});
      next = Date.now() + (result.error ? Math.min(every_ms, retry_ms) : every_ms);
      announce();
    });
    return result;
  }

  // Shows the result of poll(). A value that cannot be refreshed stays, with its age.
  polled(result, build) {
    const select = () => {
      const is_late = result.loading_since && Date.now() - result.loading_since > silence_ms;
      const why = result.error?.message || (is_late ? "the agent has not answered yet" : "");
      return {value: result.value, why, old: why && result.value && age(result.at)};
    };
    return this.live(
      select,
      ({value,
        why,
        old}) => [value ? build(value) : !why && note("Loading …"),
                  why && banner("warn", old ? `This is ${old} old:` : "Not available:", why)]);
  }
}
