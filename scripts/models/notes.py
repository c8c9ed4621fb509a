"""Whether a note is found by a question in other words: 200 of them among 1,000 others."""

import statistics
import time
import urllib.parse

from with_models import PATIENCE_S, ROOT, arguments, node_with, table, verdict

DATA = ROOT / "scripts/models/data"


def main():
    parser = arguments(__doc__)
    parser.add_argument("--model", default="all-mpnet-base-v2")
    options = parser.parse_args()
    pairs = table(DATA / "notes.tsv")
    notes = sorted([note for note, _ in pairs] + (DATA / "other_notes.txt").read_text().splitlines())
    with node_with(options, [options.model]) as node:
        for note in notes:
            node.post(f"/memory/{node.twin_id}", {"role": "user", "content": note})
        found, times = 0, []
        for note, question in pairs:
            start = time.perf_counter()
            path = f"/memory/{node.twin_id}/search?limit=5&q={urllib.parse.quote(question)}"
            found += any(entry["content"] == note for entry in node.call("GET", path, timeout=PATIENCE_S))
            times.append(time.perf_counter() - start)
    print(f"{options.model}: {found} of {len(pairs)} notes were among the first five of {len(notes)}; a search took "
          f"{1000 * statistics.median(times):.0f} ms, the first one {times[0]:.0f} s while the notes were read")
    verdict({"85 % are found": found >= 0.85 * len(pairs)})


if __name__ == "__main__":
    main()
