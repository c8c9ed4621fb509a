"""Other people's requests, and the tools that serve them. Importing this reads and starts nothing.

The data folder has one JSON object a line, with `text`, `intent`, and perhaps `slots` or `language`:

    clinc150.jsonl  Larson et al. 2019, github.com/clinc/oos-eval: train, and out of scope
    slurp.jsonl     Bastianelli et al. 2020, github.com/pswietojanski/slurp: devel
    snips.jsonl     Coucke et al. 2018, github.com/sonos/nlu-benchmark: train
    xsid.jsonl      van der Goot et al. 2021, github.com/mainlp/xsid 0.5: valid

A third of the lines is `held`: set aside for the reported figures. The rest is for `tuning`.
"""

import collections
import functools
import hashlib
import json
import pathlib
import typing
import zlib

HERE = pathlib.Path(__file__).resolve().parent
SOURCES = ("clinc150", "slurp", "snips", "xsid")

CLINC_TOOLS = ("translate", "balance", "transactions", "pay_bill", "credit_score", "exchange_rate", "flight_status",
               "recipe", "calories", "traffic", "tell_joke", "order_status", "definition")
# The measured tools that change something; the others are registered `read_only`.
ACTS = {"add_to_playlist", "book_restaurant", "play_music", "rate_book", "pay_bill",
        "set_alarm", "cancel_alarm", "modify_alarm", "snooze_alarm"}
# Families that a built-in tool arguably serves, so that neither a call nor a refusal is wrong.
NEAR_BUILT_IN = {"text", "calendar_write", "calendar_read", "timer", "alarm_set", "alarm_list", "alarm_cancel",
                 "list_edit", "list_read", "timezone", "measurement_conversion"}
# The same for the 20 measured tools.
NEAR_MEASURED = {"spending_history", "nutrition_info", "cook_time", "meal_suggestion", "places", "distance",
                 "accept_reservations", "play_radio", "play_podcasts", "play_audiobook", "next_song",
                 "recommendation_movies", "takeaway_query", "music_likeness", "music_settings"}

SLOTS = {
    "album": "Album title", "artist": "Name of the artist or band", "best_rating": "Highest possible rating",
    "city": "City", "condition_description": "Kind of weather asked about",
    "condition_temperature": "Temperature asked about", "country": "Country", "cuisine": "Cuisine",
    "current_location": "The user's own position", "entity_name": "Title of what to add",
    "facility": "Facility that the place must have", "genre": "Music genre",
    "geographic_poi": "Park or other landmark", "location_name": "Name of the cinema",
    "movie_name": "Movie title", "movie_type": "Kind of movie", "music_item": "Kind of music item",
    "object_location_type": "Kind of venue", "object_name": "Title of the work",
    "object_part_of_series_type": "Kind of series", "object_select": "Which one, if no title is given",
    "object_type": "Kind of thing", "party_size_description": "Who is coming",
    "party_size_number": "Number of people", "playlist": "Playlist name", "playlist_owner": "Whose playlist it is",
    "poi": "Point of interest nearby", "rating_unit": "Unit of the rating", "rating_value": "The rating given",
    "restaurant_name": "Name of the restaurant", "restaurant_type": "Kind of restaurant",
    "served_dish": "Dish that must be served", "service": "Streaming service", "sort": "Which to prefer",
    "spatial_relation": "How near or far", "state": "State or province", "timeRange": "Date or time, in words",
    "track": "Song title", "year": "Year or decade",
}
CLOSED_SLOTS = {"condition_description", "condition_temperature", "current_location", "facility", "movie_type",
                "music_item", "object_location_type", "object_part_of_series_type", "object_select", "object_type",
                "rating_unit", "restaurant_type", "service", "sort", "spatial_relation"}


class Line(typing.NamedTuple):
    """A request. `slots` holds pairs of a name and its words."""

    source: str
    intent: str
    text: str
    slots: tuple = ()
    language: str = "en"

    @property
    def key(self):
        return zlib.crc32(self.text.encode())

    @property
    def part(self):
        return "held" if self.key % 3 == 0 else "tuning"


class Intent(typing.NamedTuple):
    """A row of calibration_tools.tsv. One tool would serve all intents of a `family` alike."""

    source: str
    intent: str
    tool: str
    description: str
    family: str

    @property
    def is_built_in(self):
        return self.tool != "?" and not self.description


@functools.cache
def load(data_dir):
    """All lines of the data folder."""
    found = []
    for source in SOURCES:
        for text in (pathlib.Path(data_dir) / f"{source}.jsonl").read_text(encoding="utf-8").split("\n"):
            if text:
                row = json.loads(text)
                slots = tuple(map(tuple, row.get("slots", ())))
                found.append(Line(source, row["intent"], row["text"], slots, row.get("language", "en")))
    return tuple(found)


def select(lines, part, source=None, intent=None, language="en"):
    """The lines of a part, in a shuffled order that never changes."""
    return shuffled(line for line in lines if source in (None, line.source) and intent in (None, line.intent)
                    and line.language == language and line.part == part)


def shuffled(lines, seed="order"):
    """Sorts by a hash, so that the order is the same in every version of Python."""
    return sorted(lines, key=lambda line: hashlib.sha256(f"{seed} {line.text}".encode()).digest())


def rows(name):
    lines = (HERE / name).read_text(encoding="utf-8").splitlines()
    return [line.split("\t") for line in lines if not line.startswith("#")]


@functools.cache
def intents():
    """Every `Intent` by (source, intent). CLINC's `oos` has none."""
    return {(row[0], row[1]): Intent(*row) for row in rows("calibration_tools.tsv")}


@functools.cache
def gold():
    """(value, key words) by (key of the line, built-in tool)."""
    return {(int(key), tool): (value, " ".join(words).split())
            for key, tool, value, *words in rows("understanding_gold.tsv")}


def measured_intents():
    """The intents of the 20 measured tools."""
    return [one for one in intents().values()
            if one.source == "snips" or (one.source == "clinc150" and one.intent in CLINC_TOOLS)]


def xsid_intents():
    """The intents of xSID that no built-in tool serves."""
    return [one for one in intents().values() if one.source == "xsid" and one.description]


def calibration_intents():
    """The intents that could be somebody's tool, without any of a family that is measured."""
    measured = {one.family for one in measured_intents() + xsid_intents()}
    return [one for one in intents().values() if one.description and one.family not in measured]


def example_lines(lines, intent, count):
    """English tuning lines of an `Intent`. A smaller draw is the start of a larger one."""
    # xSID's languages translate each other, so its examples come from SNIPS where they can.
    source = "snips" if ("snips", intent.intent) in intents() else intent.source
    own = select(lines, "tuning", source, intent.intent)
    return shuffled((line for line in own if len(dict(line.slots)) == len(line.slots)), "examples")[:count]


def schema(lines, intent):
    """The slots of a SNIPS intent as optional strings; closed ones list the values of the tuning lines."""
    values = collections.defaultdict(dict)
    for line in select(lines, "tuning", "snips", intent.intent) if intent.source == "snips" else ():
        for name, words in line.slots:
            values[name].setdefault(words.lower(), words)
    properties = {name: {"type": "string", "description": SLOTS[name]} for name in sorted(values)}
    for name in CLOSED_SLOTS & set(values):
        properties[name]["enum"] = sorted(values[name].values())
    return {"type": "object", "properties": properties}


def tool(lines, intent, examples=0):
    """The `tool` of `POST /register_tool` for an `Intent`, without `plugin_url` and `endpoint`."""
    parameters = schema(lines, intent)

    def listed(name, words):
        known = parameters["properties"][name].get("enum", ())
        return next((value for value in known if value.lower() == words.lower()), words)

    def example(line):
        if not parameters["properties"]:
            return line.text
        return {"request": line.text, "parameters": {name: listed(name, words) for name, words in line.slots}}

    definition = {"name": intent.tool, "description": intent.description, "parameters": parameters,
                  "read_only": intent.tool not in ACTS}
    if examples:
        definition["examples"] = [example(line) for line in example_lines(lines, intent, examples)]
    return definition


def requests_for(lines, part, wanted, examples=0):
    """The lines of these intents, without those that a draw of `examples` takes."""
    taken = {line.text for one in wanted for line in example_lines(lines, one, examples)}
    keys = {(one.source, one.intent) for one in wanted}
    own = [line for line in lines if (line.source, line.intent) in keys and line.text not in taken]
    return select(own, part)


def out_of_scope(lines, part, with_tools=False, per_intent=2):
    """CLINC's `oos` and some lines of each intent that no built-in tool serves, nor, if asked, a measured one."""
    served = NEAR_BUILT_IN | ({one.family for one in measured_intents()} | NEAR_MEASURED if with_tools else set())
    found, taken = [], collections.Counter()
    for line in select(lines, part):
        one = intents().get((line.source, line.intent))
        if line.intent == "oos":
            found.append(line)
        elif one and line.source != "xsid" and one.description and one.family not in served:
            taken[one] += 1
            if taken[one] <= per_intent:
                found.append(line)
    return found
