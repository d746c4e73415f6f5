"""Combines the results of several runs of a benchmark, and compares them with goals."""

import statistics


class Figure:
    """One number from several runs. It is formatted as its upper median and its range."""

    def __init__(self, values, runs):
        """`runs` also counts the runs that lack this number."""
        self.values, self._runs = values, runs

    def __format__(self, spec):
        median, least, most = (format(round(pick(self.values), 6), spec)
                               for pick in (statistics.median_high, min, max))
        notes = [f"{least} to {most}"] if least != most else []
        if len(self.values) < self._runs:
            notes.append(f"{len(self.values)} of {self._runs} runs")
        return f"{median} ({'; '.join(notes)})" if notes else median

    def __str__(self):
        return format(self, "")


def merge(results, runs):
    """Returns one result of the same shape, with a Figure for each number or truth value.

    Lists are united, and a text comes from the first run that has it.
    """
    results = [result for result in results if result is not None]
    if not results:
        return None
    if isinstance(results[0], dict):
        keys = dict.fromkeys(key for result in results for key in result)
        return {key: merge([result.get(key) for result in results], runs) for key in keys}
    if isinstance(results[0], list):
        return list({repr(item): item for result in results for item in result}.values())
    return results[0] if isinstance(results[0], str) else Figure(results, runs)


def values_of(figure):
    """Returns the value of each run, given a Figure, a single value or None."""
    if isinstance(figure, Figure):
        return figure.values
    return [] if figure is None else [figure]


def remark(text, figure, applies=bool):
    """Returns `text` and says in how many runs it applies. Returns "" if it applies in none."""
    values = values_of(figure)
    count = sum(map(applies, values))
    if count == 0:
        return ""
    return text if count == len(values) else f"{text} in {count} of {len(values)} runs"


def verdict(figure, limit, at_least=False):
    """Names a goal, which is met only if every run meets it. Returns None without a limit."""
    if limit is None:
        return None
    missed = remark("**missed**", figure,
                    lambda value: value < limit if at_least else value > limit)
    outcome = missed or ("met" if values_of(figure) else "not measured")
    return f"at {'least' if at_least else 'most'} {limit}: {outcome}"
