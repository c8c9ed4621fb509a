//! The readers on sentences said on Friday, 15 January 2027 at 10:00 in Berlin.

use super::*;

fn now() -> ZonedDateTime {
    "2027-01-15T10:00[Europe/Berlin]".parse().unwrap()
}

/// The schedule of a sentence without year and seconds, or the kind of doubt.
fn read(text: &str, language: Language, future: bool) -> String {
    match when(text, &now(), language, future) {
        Ok(time) if time.repeats => time.schedule,
        Ok(time) => time.schedule[5..16].to_owned(),
        Err(unclear) => format!("{unclear:?}").split('(').next().unwrap().to_owned(),
    }
}

fn check(cases: &[(&str, &str)], read: impl Fn(&str) -> String) {
    let differs = |(text, expected): &(&str, &str)| {
        let found = read(text);
        (found != *expected).then(|| format!("{text}: {found}, not {expected}"))
    };
    let wrong: Vec<String> = cases.iter().filter_map(differs).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
#[rustfmt::skip]
fn a_time_is_read_from_all_its_pieces() {
    check(&[
        ("Remind me tonight to feed the cat at eight pm", "01-15T20:00"), ("call Anna six-thirty tomorrow evening", "01-16T18:30"),
        ("the tax return on May ten", "05-10T09:00"), ("my call at four pm", "01-15T16:00"), ("at 6 p.m. to call", "01-15T18:00"),
        ("for tomorrow to buy milk", "01-16T09:00"), ("on the twenty eighth", "01-28T09:00"), ("half past seven", "01-15T19:30"),
        ("at a quarter to one", "01-15T12:45"), ("in an hour and a half", "01-15T11:30"), ("day after tomorrow", "01-17T09:00"),
        ("five days from now", "01-20T10:00"), ("tomorrow at 5", "01-16T17:00"), ("at 5:30", "01-15T17:30"), ("at 9", "01-15T21:00"),
        ("today at 8", "01-15T20:00"), ("tomorrow morning at 6", "01-16T06:00"), ("at 12 am", "01-16T00:00"),
        ("tonight at midnight", "01-16T00:00"), ("a week from Monday", "01-25T09:00"), ("Tuesday next week", "01-19T09:00"),
        ("on Monday, 1 February at noon", "02-01T12:00"), ("on 24.12.2027", "12-24T09:00"), ("at 745am", "01-16T07:45"),
        ("on Christmas Eve at 6", "12-24T18:00"), ("on the last Friday of March", "03-26T09:00"),
        ("buy 2 apples tomorrow", "01-16T09:00"), ("run for 20 minutes at 7pm", "01-15T19:00"), ("5", "01-15T17:00"),
        ("turn on the lights at 5pm", "01-15T17:00"), ("tomorrow at 5 call mom", "01-16T17:00"),
    ], |text| read(text, Language::English, true));
    check(&[
        ("What day was yesterday?", "01-14T09:00"), ("three days ago", "01-12T10:00"), ("days until Easter", "03-28T09:00"),
        ("Which weekday is the first of May?", "05-01T09:00"), ("last night at 11pm", "01-14T23:00"), ("today's date", "01-15T09:00"),
    ], |text| read(text, Language::English, false));
}

#[test]
#[rustfmt::skip]
fn a_repetition_reads_back_as_itself() {
    let cases = [
        ("daily", "every day at 09:00"), ("on weekdays at half past six in the morning", "every weekday at 06:30"),
        ("every Monday check it at 6pm", "every Monday at 18:00"), ("Mondays and Thursdays at 7", "every Monday and Thursday at 07:00"),
        ("every year on October 15th", "every year on 15 October at 09:00"), ("every evening", "every day at 18:00"),
        ("on the 2nd of every month", "every month on the 2nd at 09:00"), ("monthly on the 28th", "every month on the 28th at 09:00"),
        ("the last day of each month", "every month on the last day at 09:00"), ("every half hour", "every 30 minutes"),
        ("every 24 hours", "every 24 hours"), ("every two weeks", "every 14 days"), ("every day at 5 am", "every day at 05:00"),
    ];
    check(&cases, |text| read(text, Language::English, true));
    for (_, words) in cases {
        assert_eq!(timing(words, &now()).unwrap().0.words, words);
    }
}

#[test]
#[rustfmt::skip]
fn what_is_not_read_whole_is_asked() {
    check(&[
        ("an hour before my meeting", "Leftover"), ("tomorrow after lunch", "Leftover"), ("every day except Fridays", "Leftover"),
        ("daily until March 3", "Leftover"), ("at 5pm EST", "Leftover"), ("at 9am London time", "Leftover"), ("before 5pm", "Leftover"),
        ("every other Monday", "Leftover"), ("every 2 days at 9", "Leftover"), ("tomorrow at 25:00", "Leftover"),
        ("Monday the 19th", "Leftover"), ("tomorrow at lunchtime", "Leftover"), ("every year", "Leftover"),
        ("at 5pm on my birthday", "Leftover"), ("on payday at 5pm", "Leftover"), ("the next day at 5pm", "Range"),
        ("at 5pm in a few days", "Leftover"), ("a week on Tuesday", "Leftover"), ("tomorrow lunchtime", "Leftover"),
        ("dinner tomorrow at 7", "Ambiguous"), ("wake me at 6", "Ambiguous"), ("Friday at 7", "Ambiguous"), ("tomorrow read John 3:16", "Ambiguous"),
        ("at 8am and 8pm", "Ambiguous"), ("on 3/4", "Ambiguous"), ("next Sunday", "Ambiguous"), ("Monday night at 1", "Ambiguous"),
        ("tomorrow that the meeting is at 3", "Ambiguous"), ("next week", "Range"), ("in March at 9", "Range"),
        ("from 3 to 5pm", "Range"), ("today", "Range"), ("yesterday", "Past"), ("today at 8am", "Past"),
    ], |text| read(text, Language::English, true));
    for text in ["wait a second", "May I ask", "a quarter of it", "the blue one", "march on", "enjoy the sun", "I sat down",
        "do not fall", "the 1999 album", "buy Christmas presents", "on the 3rd floor", "the Sunday paper", "good morning", "my daily report", "right now"] {
        assert_eq!(read(text, Language::English, true), "NoTime", "{text}");
    }
}

#[test]
#[rustfmt::skip]
fn other_languages_are_read_or_asked() {
    check(&[("morgen um 10 Uhr", "01-16T10:00"), ("Montag um 4 Uhr nachmittags", "01-18T16:00"), ("jeden Montag", "every Monday at 09:00"),
        ("am 5. Mai um halb acht", "05-05T07:30"), ("morgen vor dem Essen", "Leftover"), ("Guten Morgen", "NoTime"),
        ("in 2 Stunden", "01-15T12:00")], |text| read(text, Language::German, true));
    check(&[("明天下午3点", "01-16T15:00"), ("每天早上八点半", "every day at 08:30"), ("十分钟后", "01-15T10:10"),
        ("5月3日", "05-03T09:00"), ("下个星期一", "01-18T09:00")], |text| read(text, Language::Chinese, true));
    check(&[("lundi prochain à 9h30", "01-18T09:30"), ("dans 2 heures", "01-15T12:00")], |text| read(text, Language::French, true));
    check(&[("el lunes a las 9 de la mañana", "01-18T09:00"), ("mañana a las 3", "01-16T15:00")], |text| read(text, Language::Spanish, true));
}

#[test]
#[rustfmt::skip]
fn mentions_are_typed_and_do_not_overlap() {
    let show = |text: &str| {
        let one = |mention: Mention| match mention.value {
            Typed::Place(place) => format!("{}={}", &text[mention.span], place.zone.unwrap_or_default()),
            value => format!("{}={value:?}", &text[mention.span]),
        };
        mentions(text, &now(), Language::English).into_iter().map(one).collect::<Vec<_>>().join("; ")
    };
    check(&[
        ("a table for 4 in dallas tomorrow at 7pm", "4=Number(4.0); dallas=America/Chicago; tomorrow at 7pm=Time"),
        ("two hundred and five, 1,000, a dozen", "two hundred and five=Number(205.0); 1,000=Number(1000.0); a dozen=Number(12.0)"),
        ("25% of $2.5 million", "25%=Percent(25.0); $2.5 million=Number(2500000.0)"),
        ("the 3rd song for ten minutes", "3rd=Ordinal(3); for ten minutes=Duration { seconds: 600 }"),
        ("every Monday at 9", "every Monday at 9=Repeat"), ("a nice turkey for Charlotte right now", ""),
        ("in nice or in the USA", "nice=Europe/Paris; USA="), ("in Portland, Maine", "Portland, Maine=America/New_York"),
        ("the pacific time zone", "pacific time zone=America/Los_Angeles"), ("open /tmp/2/a.txt or did:key:z6Mk4", ""),
    ], show);
    for name in ["Paris, Texas", "orlando fl", "São Paulo", "München", "北京", "GMT-3", "eastern time", "St. Louis"] {
        let found = place(name).expect(name);
        assert!(found.zone.is_some(), "{name}");
        assert_eq!(place(&found.name), Some(found));
    }
}

#[test]
#[rustfmt::skip]
fn a_calculation_is_read_whole() {
    check(&[
        ("What is two plus two?", "2 + 2"), ("What is 3 squared plus 2?", "3^2 + 2"), ("What is 5 times (3 plus 4)?", "5 * (3 + 4)"),
        ("What is 15% of 1,200?", "15% of 1200"), ("6x7", "6 * 7"), ("What is 5-3?", "5 - 3"), ("What is 200 + 10%?", "200 + 10% of 200"),
        ("If each of 3 disks holds 512, what is 3 * 512?", "3 * 512"), ("How much is 12 * 8 plus 19% tax?", "12 * 8 + 19% of (12 * 8)"),
        ("what is 200 * 5%", "200 * 5%"), ("What is 3/4 of 100?", "3 / 4 of 100"), ("What is half of 30?", "30 / 2"),
        ("How much do I pay for 3 * 4.50 euros?", "3 * 4.50"), ("calculate \"3 + 4\"", "3 + 4"), ("add 3, 4 and 5", "3 + 4 + 5"),
        ("take 3 from 10", "10 - 3"), ("divide 12 among 4 people", "12 / 4"), ("the difference between 5 and 17", "abs(5 - 17)"),
        ("How many hours are 90 minutes?", "90 / 60"), ("a 15% tip on $40", "15% of 40"), ("the cube root of 27", "cbrt(27)"),
        ("What is 2 plus 3!", "2 + 3"), ("What is 5!", "factorial(5)"), ("3 apples plus 4 apples", "3 + 4"),
    ], |text| arithmetic(text).map(|found| found.expression).unwrap_or_default());
    for text in ["What is 2+2 and 3*12?", "What is 15% of 80 plus 3?", "What is 2,5 * 3?", "What is x - 2 * 3?", "2x + 3 = 7",
        "What is the square of 2 + 3?", "What is half of 10 + 2?", "How long is \"3 + 4\"?", "what's 9:30 + 2 hours",
        "What is 12/25/2024 minus 10 days", "What is 3 + 4, and then times 2?", "7 divided by 2, rounded", "What is 2 + 2 in binary?",
        "What do I have on 24/12?", "Whose number is 555-1234?", "Call 0171 555-1234", "Is the shop open 24/7?", "5 km plus 300 m",
        "Convert 50 euros to dollars", "$5 plus 3 euros", "3 times a day", "Is it over 30?", "What is 42?"] {
        assert_eq!(arithmetic(text), None, "{text}");
    }
}

#[test]
#[rustfmt::skip]
fn a_fraction_among_words_is_one_number() {
    check(&[
        ("9 divided by 3/4", "9 / (3 / 4)"), ("1/3 divided by 1/6", "1 / 3 / (1 / 6)"), ("8 to the power of 1/3", "8^(1 / 3)"),
        ("2/5 squared", "(2 / 5)^2"), ("half of 5/8", "5 / 8 / 2"), ("the square root of 1/9", "sqrt(1 / 9)"),
        ("4 over -1/2", "4 / -(1 / 2)"), ("What is 8/1/2?", "8 / 1 / 2"), ("What is 3/4^2?", "3 / 4^2"),
        ("2^1/2 plus 1", "2^1 / 2 + 1"), ("the remainder of 17/5", "17 mod 5"),
    ], |text| arithmetic(text).map(|found| found.expression).unwrap_or_default());
}

#[test]
#[rustfmt::skip]
fn minutes_come_first_only_before_an_hour() {
    check(&[
        ("Remind me tomorrow at 10 to ring Ida", "01-16T10:00"), ("tomorrow at ten to leave", "01-16T10:00"),
        ("at 5 to water the beans", "01-15T17:00"), ("at 20 to lock up", "01-15T20:00"), ("at twenty to pick up Ida", "01-15T20:00"),
        ("at ten to six", "01-15T17:50"), ("at 5 to noon", "01-15T11:55"), ("a train on April 2nd for two adults", "04-02T09:00"),
        ("on March 3rd for two passengers", "03-03T09:00"), ("on the 2nd Friday of March", "03-12T09:00"),
    ], |text| read(text, Language::English, true));
    let found = mentions("on March 3rd for two passengers", &now(), Language::English);
    assert_eq!(found, [Mention { span: 0..12, value: Typed::Time }, Mention { span: 17..20, value: Typed::Number(2.0) }]);
}

#[test]
#[rustfmt::skip]
fn a_bare_hour_is_never_silently_past() {
    let at = |hour: &str, text, future| {
        let now = format!("2027-01-15T{hour}[UTC]").parse().unwrap();
        let times = match when(text, &now, Language::English, future) {
            Err(Unclear::Ambiguous(times)) => times,
            one => vec![one.unwrap()],
        };
        times.iter().map(|time| &time.schedule[8..16]).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(at("18:52", "at 8", true), "15T20:00");
    assert_eq!(at("21:00", "at 8", true), "16T08:00");
    assert_eq!(at("18:52", "at 5", true), "16T17:00");
    assert_eq!(at("18:52", "wake me at 8", true), "16T08:00");
    assert_eq!(at("18:52", "at 8", false), "15T08:00 15T20:00");
    assert_eq!(at("21:00", "at 8", false), "15T08:00 16T08:00");
    assert_eq!(at("18:52", "who was here at 8", false), "15T08:00");
}

#[test]
#[rustfmt::skip]
fn foreign_ordinals_and_holidays_are_days() {
    let day = |text: &str, language| {
        let is_time = mentions(text, &now(), language).iter().any(|one| one.value == Typed::Time);
        let found = read(text, language, false);
        assert_eq!(is_time, found != "NoTime", "{text}");
        found.replace("T09:00", "")
    };
    check(&[("Welcher Tag ist der erste Mai?", "05-01"), ("am dritten Juni", "06-03"), ("am einundzwanzigsten März", "03-21"),
        ("Wann ist Ostern?", "03-28"), ("Ist Weihnachten bald?", "12-25"), ("an Heiligabend", "12-24"), ("Wann ist Silvester?", "12-31"),
        ("Wann ist Neujahr?", "01-01"), ("Wann ist Pfingsten?", "Leftover"), ("Frohe Ostern", "NoTime"),
        ("in einer zweiten Mail", "NoTime")], |text| day(text, Language::German));
    check(&[("圣诞节是星期几", "12-25"), ("元旦是星期几", "01-01"), ("春节是几号", "Leftover")], |text| day(text, Language::Chinese));
    check(&[("le premier mai", "05-01"), ("Quand est Noël ?", "12-25")], |text| day(text, Language::French));
    check(&[("el primero de mayo", "05-01"), ("¿Cuándo es Navidad?", "12-25")], |text| day(text, Language::Spanish));
}

#[test]
fn no_text_makes_a_reader_panic_or_split_a_character() {
    let pool = "at in every on the of 0 12 31 99999999999999999999 1e9 9999999 .5 5:61 2027-13-45 9999-12-31 p.m. a.m \
        may monday tomorrow night years days second half a and to past from ago ( ) - / % ! ^ $ , . 's İ ß 点 ： é times root \
        add utc + paris hundred million point th last next month";
    let pool: Vec<&str> = pool.split(' ').collect();
    let mut seed = 1_u64;
    let mut next = |limit: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % limit
    };
    let mut texts = vec![
        "(".repeat(900),
        "half of ".repeat(120),
        "add 1 ".repeat(160),
        "1 ".repeat(5000),
    ];
    texts.extend((0..1500).map(|_| {
        let word = |_| pool[next(pool.len())].to_owned() + ["", " ", " ", " "][next(4)];
        (0..7).map(word).collect::<String>()
    }));
    for text in texts {
        let mut end = 0;
        for mention in mentions(&text, &now(), Language::English) {
            assert!(
                end <= mention.span.start && text.get(mention.span.clone()).is_some(),
                "{text}"
            );
            end = mention.span.end;
        }
        let _ = (
            when(&text, &now(), Language::English, true),
            arithmetic(&text),
            place(&text),
        );
    }
}
