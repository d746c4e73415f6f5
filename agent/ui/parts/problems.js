// The problems that the leader has found, each with the buttons of its remedies.
import {action} from "../actions/table.js";
import {icon, make} from "../lib/dom.js";
import {count} from "../lib/format.js";
import {toolbar} from "../lib/widgets.js";
import {announce, seen} from "../live/store.js";

const problems_shown = 5;

export const sorted_problems =
  () => [...seen.status.problems].sort((a, b) => b.critical - a.critical);

function draw_problem({critical, title, text, hint, remedies}) {
  const tone = critical ? "bad" : "warn";
  const buttons = remedies.map((remedy) => action(remedy.action, ...remedy.targets))
                    .filter((button) => button?.hash !== location.hash);
  return make("li", {class: tone}, icon(tone), make("strong", {}, title),
              make("p", {}, text, hint && make("small", {}, hint)), toolbar(buttons));
}

// With `is_about`, it lists only the problems with an object whose name passes that test.
export function problem_list(view, is_about) {
  let limit = problems_shown;
  const onclick = () => {
    limit = Infinity;
    announce();
  };
  return view.list(
    make("ul", {id: "wrong", class: "wrong", "aria-label": "Problems"}),
    () => {
      const all = sorted_problems().filter(({remedies}) => !is_about ||
                                             remedies.some(({targets}) => targets.some(is_about)));
      return all.length > limit ? [...all.slice(0, limit), {key: "more", more: all.length - limit}]
                                : all;
    },
    (item) => (item.more ? make("li", {class: "off"},
                                make("button", {class: "button", onclick},
                                     "Show " + count(item.more, "more problem")))
                         : draw_problem(item)));
}
