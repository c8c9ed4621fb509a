"""Checks values against gold labels. Pure, and independent of the node's own readers.

A label is one or more forms with `|` between them, any of which is right:

    ?                   the request gives no value, so a call that completes has invented one
    =13                 the result of a sum
    zone:Asia/Tokyo     the present time there
    +60m                minutes from now
    [every] DAY [TIME]  TIME is 17:00 or 12:00-18:00; `every` asks for a reminder that repeats
    all, named, last    which reminders to list or cancel; a DAY means those of that day

DAY is one of:

    +1d                 days from today
    soon                the first day on which TIME is still to come
    next:Fri            the coming Friday; on a Friday, today or in a week
    following:Fri       "next Friday": the coming one, or that of next week
    day:23, date:04-23  the coming one; for the clock also that of this month or year
    nth:11:4:Thu        the fourth Thursday of November; month 0 is this month, and -1 the last such day
    week:1, month:1     any day of next week or month

A reminder's text must hold the label's key words. One with `+` before it is a word of time that it may hold.
"""

import datetime
import math
import re
import zoneinfo

WEEKDAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
UNITS = ("zero one two three four five six seven eight nine ten eleven twelve thirteen fourteen fifteen sixteen "
         "seventeen eighteen nineteen").split()
TENS = "twenty thirty forty fifty sixty seventy eighty ninety".split()
NUMBERS = {word: n for n, word in enumerate(UNITS)} | {word: 20 + 10 * n for n, word in enumerate(TENS)}
ARTICLES = {"a", "an", "the"}
PREPOSITIONS = {"in", "on", "at", "for", "to", "by", "from", "of", "with"}
TIME_WORD = re.compile(
    r"\d.*|[ap]m|to(day|night)|tomm?orr?ow|(mon|tues|wednes|thurs|fri|satur|sun)day|morning|afternoon|evening|noon"
    r"|clock|minutes?|hours?|week(end)?|month|next|every|march|sixth|twelfth|fifteenth")


def words_of(text):
    """Lower-case words without punctuation, with numbers below 100 as digits."""
    found, after_tens = [], False
    for word in re.findall(r"[^\W_]+", re.sub(r"\b([ap])\.m\b", r"\1m", str(text).lower())):
        number = NUMBERS.get(word)
        if after_tens and number and number < 10:
            found[-1] = str(int(found[-1]) + number)
        else:
            found.append(word if number is None else str(number))
        after_tens = word in TENS
    return found


def plain(value):
    """A slot's value without case, articles and leading prepositions."""
    words = [word for word in words_of(value) if word not in ARTICLES]
    while len(words) > 1 and words[0] in PREPOSITIONS:
        del words[0]
    # "IN" is Indiana, and "A" may be a title.
    return " ".join(words or words_of(value))


def slots_are_right(slots, parameters):
    """No slot is wrong, dropped or invented. Of a slot that comes twice, either value or both will do."""
    given = {name: plain(value) for name, value in (parameters or {}).items() if value not in (None, "")}
    wanted = {name: [value for other, value in slots if other == name] for name, _ in slots}
    return given.keys() == wanted.keys() and all(
        given[name] in map(plain, [*values, " ".join(values)]) for name, values in wanted.items())


def sum_is_right(label, result):
    return isinstance(result, (int, float)) and any(
        math.isclose(result, float(form[1:]), rel_tol=1e-6) for form in label.split("|"))


def days(form, today):
    """The dates that a DAY other than `soon` may mean, past ones of this month or year included."""
    def after(count):
        return today + datetime.timedelta(count)

    def this_and_coming(matches, is_current):
        found = [day for day in map(after, range(-366, 740)) if matches(day)]
        coming = [day for day in found if day > today][:1]
        return {*filter(is_current, found), *coming}

    kind, _, rest = form.partition(":")
    if kind.startswith("+"):
        return {after(int(kind[1:-1]))}
    if kind in ("next", "following"):
        in_this_week = WEEKDAYS.index(rest) - today.weekday()
        coming = after(in_this_week % 7 or 7)
        return {coming, after(in_this_week % 7 if kind == "next" else in_this_week + 7)}
    if kind == "day":
        return this_and_coming(lambda day: day.day == int(rest),
                               lambda day: (day.year, day.month) == (today.year, today.month))
    if kind == "date":
        return this_and_coming(lambda day: f"{day:%m-%d}" == rest, lambda day: day.year == today.year)
    if kind == "nth":
        month, nth, weekday = rest.split(":")

        def matches(day):
            is_last = (day + datetime.timedelta(7)).month != day.month
            return (day.month == (int(month) or today.month) and WEEKDAYS[day.weekday()] == weekday
                    and (is_last if nth == "-1" else (day.day + 6) // 7 == int(nth)))
        return {day for day in this_and_coming(matches, lambda day: day.year == today.year)
                if int(month) or day.year == today.year}
    if kind == "week":
        return {after(7 * int(rest) - today.weekday() + n) for n in range(7)}
    if kind == "month":
        return {day for day in map(after, range(63)) if (day.month - today.month) % 12 == int(rest)}
    raise ValueError(f"the label {form!r} names no day")


def clock_is_right(label, result, now):
    """The day and the zone of the clock's result. `now` is in the node's zone."""
    # A node may not know the name of its own zone.
    is_home = result.get("time_zone") in (None, str(now.tzinfo))

    def holds(form):
        if not form.startswith("zone:"):
            return is_home and result.get("date") in map(str, days(form, now.date()))
        there = now.astimezone(zoneinfo.ZoneInfo(form[5:]))
        # Rome has Berlin's offset, which must not hide that the place was dropped.
        is_dropped = is_home and form[5:] != str(now.tzinfo)
        return (result.get("utc_offset") == there.isoformat()[-6:] and result.get("date") == str(there.date())
                and not is_dropped)
    return any(map(holds, label.split("|")))


def spans(form, now):
    """The pairs of earliest and latest time that a reminder's form allows, and that have not passed."""
    day, *time = form.removeprefix("every ").split()
    if day.startswith("+") and day.endswith("m"):
        due = now.astimezone(datetime.timezone.utc) + datetime.timedelta(minutes=int(day[1:-1]))
        return [(due - datetime.timedelta(minutes=2), due + datetime.timedelta(minutes=2))]
    ends = (time[0] if time else "00:00-23:59").split("-")
    dates = [now.date(), now.date() + datetime.timedelta(1)] if day == "soon" else days(day, now.date())
    found = [tuple(datetime.datetime.combine(date, datetime.time.fromisoformat(end), now.tzinfo)
                   for end in (ends[0], ends[-1])) for date in dates]
    found = [span for span in found if span[1] > now]
    return found[:1] if day == "soon" and len(ends) == 1 else found


def has_passed(label, now):
    """As "today at 2 pm" has in the evening."""
    return not any(spans(form, now) for form in label.split("|"))


def reminder_is_right(label, key_words, runs, text, now):
    """The next runs (RFC 3339) and the text of a reminder."""
    if not runs:
        return False
    first = datetime.datetime.fromisoformat(runs[0])
    is_on_time = any(form.startswith("every ") == (len(runs) > 1) and start <= first <= end
                     for form in label.split("|") for start, end in spans(form, now))
    words = words_of(text)
    allowed = tuple(word[1:] for word in key_words if word.startswith("+"))
    return (is_on_time and all(word in words for word in key_words if not word.startswith("+"))
            and not any(TIME_WORD.fullmatch(word) and not word.startswith(allowed) for word in words))
