//! Turns a manual edit of `playbook.toml` into a delta. No I/O.

use pagi_playbook::{
    Bullet, Delta, DocumentError, Genesis, Merged, State,
    document::{check_change, delta_between},
    parse_toml, update,
};
use serde_json::Value;

/// Why an edit cannot become an artifact.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(super) enum Unfit {
    #[error("playbook.toml is missing or too large")]
    NoFile,
    #[error(transparent)]
    Document(#[from] DocumentError),
    #[error("it removes `{0}`, and a lesson is taken back only by `pagi playbook revert`")]
    Removes(String),
}

/// Reads a playbook that a person edited. Nobody can work out a bullet's id by hand, so it is filled in.
pub(super) fn read(text: &str) -> Result<Value, DocumentError> {
    let Ok(mut table) = text.parse::<toml::Table>() else {
        return parse_toml(text);
    };
    let learned = table.get_mut("learned");
    let bullets = learned.and_then(|learned| learned.get_mut("bullets")?.as_array_mut());
    for entry in bullets.into_iter().flatten() {
        let field = |name: &str| entry.get(name).and_then(toml::Value::as_str);
        if let Some((section, text)) = field("section").zip(field("text")) {
            let Bullet { id, section, text } = Bullet::new(section, text);
            let fields = [("id", id), ("section", section), ("text", text)];
            if let Some(entry) = entry.as_table_mut() {
                entry.extend(fields.map(|(name, value)| (name.to_owned(), value.into())));
            }
        }
    }
    parse_toml(&table.to_string())
}

/// The part of the edit from `base` to `edited` that `state` still lacks. Anything the swarm learned since
/// `base` is kept. Without a base, anything the file does not mention is kept.
pub(super) fn wanted(base: Option<&Value>, edited: &Value, state: &State) -> Result<Delta, Unfit> {
    let Some(base) = base else {
        let delta = Delta {
            set: update(state.settings(), edited),
            ..delta_between(&state.document(), edited)?
        };
        return Ok(left(delta, state));
    };
    let gone = delta_between(edited, base)?;
    let cases = gone.cases.iter().map(|case| &case.id);
    let mut gone = cases.chain(gone.bullets.iter().map(|bullet| &bullet.id));
    let is_in_force = |id: &&String| {
        state.cases().any(|(case, _)| case.id == **id)
            || state.bullets().any(|(bullet, _)| bullet.id == **id)
    };
    if let Some(id) = gone.find(is_in_force) {
        return Err(Unfit::Removes(id.clone()));
    }
    let delta = left(delta_between(base, edited)?, state);
    check_change(state.founding(), state.settings(), &delta.set)?;
    Ok(delta)
}

/// `delta` without what the playbook has already.
fn left(mut delta: Delta, state: &State) -> Delta {
    delta.cases.retain(|case| !state.knows(&case.id));
    delta.bullets.retain(|bullet| !state.has_learned(bullet));
    delta.set.retain(|setting| {
        let path: Vec<&str> = setting.path.iter().map(String::as_str).collect();
        state.setting(&path) != setting.value.as_ref()
    });
    delta
}

/// Removes `lesson` from `delta` if `delta` contains all of it, and returns whether it did. A lesson that a
/// person shortened or reworded before merging counts as that person's own edit.
pub(super) fn take_out(delta: &mut Delta, lesson: Delta, state: &State) -> bool {
    fn within<T: PartialEq>(part: &[T], all: &[T]) -> bool {
        part.iter().all(|one| all.contains(one))
    }
    let lesson = left(lesson, state);
    let is_whole = lesson.revert.is_empty()
        && within(&lesson.cases, &delta.cases)
        && within(&lesson.bullets, &delta.bullets)
        && within(&lesson.set, &delta.set);
    if is_whole {
        delta.cases.retain(|one| !lesson.cases.contains(one));
        delta.bullets.retain(|one| !lesson.bullets.contains(one));
        delta.set.retain(|one| !lesson.set.contains(one));
    }
    is_whole
}

/// The playbook `main` with one more lesson, so that a branch shows this lesson and nothing else.
pub(super) fn with_lesson(main: &str, lesson: &Merged) -> Option<String> {
    let genesis = Genesis::new("forge", read(main).ok()?).ok()?;
    let state = State::new(&genesis).ok()?;
    Some(state.preview(vec![lesson.clone()]).to_toml())
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: &str = "[memory]\nworking_limit = 64\nremember_goals = true\n";

    fn bullet(text: &str) -> String {
        format!("[[learned.bullets]]\nsection = \"tips\"\ntext = \"{text}\"\n")
    }

    fn judge(base: &str, edited: &str, now: &str) -> Result<Delta, Unfit> {
        wanted(Some(&read(base)?), &read(edited)?, &state(now))
    }

    fn state(toml: &str) -> State {
        State::new(&Genesis::new("test", read(toml).unwrap()).unwrap()).unwrap()
    }

    #[test]
    fn only_what_the_person_changed_is_offered() {
        let edited = BASE.replace("64", "32") + &bullet("Mind the units. ");
        let now = BASE.replace("true", "false") + &bullet("Look first.");
        let delta = judge(BASE, &edited, &now).unwrap();
        assert_eq!(delta.bullets, [Bullet::new("tips", "Mind the units.")]);
        assert_eq!(delta.set.len(), 1);
        assert_eq!(delta.set[0].path, ["memory", "working_limit"]);
        assert!(judge(BASE, &edited, &edited).unwrap().is_empty());
        assert!(
            judge(BASE, &format!("# a comment\n{BASE}"), &now)
                .unwrap()
                .is_empty()
        );

        let first = read("[memory]\nworking_limit = 8\n").unwrap();
        assert_eq!(wanted(None, &first, &state(&now)).unwrap().set.len(), 1);
    }

    #[test]
    fn what_no_artifact_can_say_is_refused() {
        let taught = BASE.to_owned() + &bullet("Look first.");
        let id = Bullet::new("tips", "Look first.").id;
        assert_eq!(judge(&taught, BASE, &taught), Err(Unfit::Removes(id)));
        // Once the swarm has taken it back too, they agree.
        assert!(judge(&taught, BASE, BASE).unwrap().is_empty());
        for bad in [
            "<<<<<<< HEAD",
            "[memory]\nworkinglimit = 3\n",
            "[[learned.bullets]]\n",
        ] {
            assert!(
                matches!(judge(BASE, bad, BASE), Err(Unfit::Document(_))),
                "{bad}"
            );
        }
    }

    #[test]
    fn a_lesson_counts_as_merged_only_if_all_of_it_was() {
        let lesson = |texts: &[&str]| Delta {
            bullets: texts
                .iter()
                .map(|text| Bullet::new("tips", *text))
                .collect(),
            ..Delta::default()
        };
        let (mut delta, state) = (lesson(&["One.", "Two."]), state(BASE));
        assert!(!take_out(&mut delta, lesson(&["One.", "Three."]), &state));
        assert!(take_out(&mut delta, lesson(&["One."]), &state));
        assert_eq!(delta, lesson(&["Two."]));
    }
}
