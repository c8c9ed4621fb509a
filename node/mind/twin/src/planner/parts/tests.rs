use proptest::prelude::*;

use super::*;

fn texts(goal: &str) -> Vec<String> {
    parts(goal).into_iter().map(|part| part.goal).collect()
}

#[test]
fn what_leads_up_to_a_request_stays_with_it_and_swallows_no_other() {
    for (goal, count) in [
        ("I had 12 eggs, 5 broke. How many are left?", 1),
        ("Good morning. What time is it? How full is the disk?", 2),
        (
            "Show which twins are active. What time is it? How full is the disk?",
            3,
        ),
    ] {
        assert_eq!(parts_by_meaning(goal).len(), count, "{goal}");
    }
}

#[test]
fn a_goal_is_cut_where_both_sides_ask() {
    assert_eq!(
        texts("list files and tell me the free disk space"),
        ["list files", "tell me the free disk space"]
    );
    assert_eq!(
        texts("What is 2 + 2? What is the load?"),
        ["What is 2 + 2?", "What is the load?"]
    );
    assert_eq!(
        texts("Check the disk, then calculate 3 * 4"),
        ["Check the disk", "calculate 3 * 4"]
    );
    assert_eq!(
        texts("cpu above 80% and disk below 10 GB"),
        ["cpu above 80%", "disk below 10 GB"]
    );
    for whole in [
        "Check this machine's health and report anything above 80%",
        "Remember that Ada likes tea and Bob likes coffee",
        "Remember to list the files and check the disk",
        "count the words of \"list files and tell me more\"",
        "show memory and disk",
        "Calculate 3.5 * 12 and tell me the result",
        "Count the words of \"a b c\", then give me the answer.",
        "How is the health of my machine? Anything over 90%?",
        "My wife's birthday is on the 3rd of May, please remember that",
        "I owe Bob 20 euros. Remember that.",
    ] {
        assert_eq!(texts(whole), [whole], "{whole}");
    }
    assert_eq!(
        texts("how much is 2 + 2? And 3 + 3?"),
        ["how much is 2 + 2?", "And 3 + 3?"]
    );
}

#[test]
fn what_is_forbidden_beside_a_goal_is_no_part_of_it() {
    for (goal, asked) in [
        ("Check the disk but don't send an alert", "Check the disk"),
        (
            "How full is the disk? And do not call me.",
            "How full is the disk?",
        ),
        ("Check the disk without sending an alert.", "Check the disk"),
        (
            "Remember that I eat fish but never meat",
            "Remember that I eat fish but never meat",
        ),
    ] {
        assert_eq!(texts(goal)[0], asked, "{goal}");
    }
}

#[test]
fn what_hangs_on_a_condition_is_left_undone() {
    let parts = parts("if the cpu is above 80% and the disk is above 90% then send a mail to Ada");
    assert_eq!(parts.len(), 3, "{parts:?}");
    assert_eq!(parts[0].goal, "the cpu is above 80%");
    assert_eq!(parts[1].goal, "the disk is above 90%");
    assert_eq!(parts[2].undone, Some(ON_A_CONDITION));
    assert_eq!(
        texts("If memory is over 90%, tell me"),
        ["memory is over 90%"]
    );
    // Supposed only, for the question.
    let question = "If each of 3 disks holds 512, what is 3 * 512?";
    assert_eq!(texts(question), [question]);
}

#[test]
fn what_the_planner_cannot_do_is_said() {
    let undone = |goal: &str| parts(goal).last().and_then(|part| part.undone);
    for (goal, why) in [
        ("What is 2^10 and remember it", ON_A_FINDING),
        (
            "Check the disk and then remember how full it is",
            ON_A_FINDING,
        ),
        ("check disk and remember it", ON_A_FINDING),
        ("Check the health every 5 minutes", LATER),
        ("Check the health tomorrow", LATER),
        ("Could you check the health in 5 minutes?", LATER),
        ("Warn me when memory is above 90%", LATER),
        ("Remind me to call mum at 5", LATER),
        ("Add 5 to the number of processes", ON_A_FIGURE),
    ] {
        assert_eq!(undone(goal), Some(why), "{goal}");
    }
    assert_eq!(parts("What is 2^10 and remember it").len(), 2);
    for goal in [
        "Remember that the backup runs every night",
        "Remember how the alarm is set: 4 and 2",
        "Remember to call mum and remember that milk is out",
        "Tell me if memory is above 90%",
        "Check the machine's health and warn me when anything is above 80%",
        "Add 5 + 7",
        "Say \"see you tomorrow\"",
        "How cold is it going to be in Turin tomorrow morning?",
        "Does the backup run every night?",
        "how many seconds are in 3 hours",
        "Tell me when lunch is",
        "The team meets every Monday, remember that",
    ] {
        assert_eq!(undone(goal), None, "{goal}");
    }
}

#[test]
fn orders_about_memory_are_read() {
    for goal in [
        "Don't remember this: the pin is 1234",
        "please do not store my address",
        "never write this down",
        "My pin is 1234. Don't save it.",
        "Check my account and don't save it",
    ] {
        assert!(is_not_to_be_kept(goal), "{goal}");
    }
    for goal in [
        "Remember that I don't eat fish",
        "Remember \"do not save the whales\"",
        "Remember that we never store backups on the NAS",
        "Please remember: never store backups on the NAS",
        "I don't remember my locker number, what is it?",
        "Don't you remember my locker number?",
    ] {
        assert!(!is_not_to_be_kept(goal), "{goal}");
    }
    assert!(asks_to_forget("Forget what I said about Ada"));
    assert!(asks_to_forget("Delete the note about lunch"));
    assert!(!asks_to_forget("don't let me forget the milk"));
}

#[test]
fn what_only_asks_tells_nothing() {
    for text in [
        "When does the backup run?",
        "When does the backup run",
        "Recall the tea order",
        "Could you show me the tea order",
        "Call Ada: which phone is it?",
        "free up some disk space",
        "add 3, 4 and 5",
    ] {
        assert!(only_asks(text), "{text}");
    }
    for text in [
        "Remember that the backup runs at 3",
        "Order number 4711 is the printer",
        "Backup is on the NAS",
        "When it rains the cellar floods",
        "Could you remember that tea is out?",
        "Tell Bob: the code is 4711",
        "the rent is 500 + 50",
    ] {
        assert!(!only_asks(text), "{text}");
    }
}

proptest! {
    #[test]
    fn nothing_of_a_goal_is_lost(goal in "[a-z ,.;?!\"]{0,120}") {
        let parts = parts(&goal);
        prop_assert!(!parts.is_empty());
        let letters = |text: &str| text.chars().filter(|c| c.is_alphabetic()).count();
        let kept: usize = parts.iter().map(|part| letters(&part.goal)).sum();
        // Only the words between parts go.
        prop_assert!(kept <= letters(&goal));
        prop_assert!(kept + 12 * parts.len() + 8 >= letters(&goal));
    }

    #[test]
    fn never_panics(goal in ".{0,120}") {
        let _ = parts(&goal);
        let _ = is_not_to_be_kept(&goal);
    }
}

#[test]
fn what_somebody_does_at_some_time_is_no_order_for_later() {
    let is_later = |goal| parts(goal)[0].undone == Some(LATER);
    for goal in [
        "From now on I take the bus",
        "Tomorrow we fly to Oslo",
        "I back up hourly",
    ] {
        assert!(!is_later(goal), "{goal}");
    }
    for goal in [
        "From now on check the disk",
        "I want a report every day",
        "I expect a disk report tomorrow",
    ] {
        assert!(is_later(goal), "{goal}");
    }
}
