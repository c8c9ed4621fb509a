//! `pagi schedule`.

use pagi_api::schedules::{Budget, Missed, NewSchedule, Run, Schedule};
use serde_json::json;

use crate::{
    Context,
    render::{self, Table},
    select::TwinArg,
};

/// `pagi schedule …`.
#[derive(Debug, clap::Subcommand)]
pub enum ScheduleCommand {
    /// Have a goal run by time or by event
    #[command(after_help = EXAMPLES)]
    Add(AddArgs),
    /// List the schedules
    List,
    /// Show the newest results
    Runs {
        /// Of this schedule only
        id: Option<u64>,
        /// At most so many
        #[arg(long, default_value_t = 20)]
        limit: usize,
    },
    /// Let a schedule rest
    Pause(Which),
    /// Let it run again
    Resume(Which),
    /// Remove a schedule
    Remove(Which),
}

const EXAMPLES: &str = r#"Examples:
  pagi schedule add "every weekday at 9:00" "Check the disk and tell me if it is above 80%"
  pagi schedule add "in 2 hours" "Remind me to call Anna"
  pagi schedule add "on didcomm_received" "Show my messages""#;

/// One schedule.
#[derive(Debug, clap::Args)]
pub struct Which {
    /// Its number
    id: u64,
}

/// `pagi schedule add`.
#[derive(Debug, clap::Args)]
pub struct AddArgs {
    /// Words, a cron line, `on EVENT_TYPE`, or `on change in /folder`
    when: String,
    /// What to reach
    goal: String,
    /// The goal, where `on EVENT_TYPE` stands without quotes
    #[arg(hide = true)]
    after_event: Option<String>,
    #[command(flatten)]
    twin: TwinArg,
    /// A time zone such as Europe/Berlin [default: the machine's]
    #[arg(long)]
    zone: Option<String>,
    /// Do not make up for a run that was due while the machine was off
    #[arg(long)]
    skip_missed: bool,
    /// Send results to this twin too
    #[arg(long, value_name = "DID")]
    to: Option<String>,
    /// Post results to this address too
    #[arg(long, value_name = "URL")]
    webhook: Option<String>,
    /// The time that one run may take
    #[arg(long, default_value_t = Budget::default().seconds)]
    max_seconds: u32,
    /// The tokens that one run may use
    #[arg(long, default_value_t = Budget::default().tokens)]
    max_tokens: u32,
    /// The tool calls that one run may make
    #[arg(long, default_value_t = Budget::default().calls)]
    max_calls: u32,
}

/// Runs a `pagi schedule` command.
pub(crate) async fn schedule(command: ScheduleCommand, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    let switch = async |id: u64, verb: &str| {
        let schedule: Schedule = client
            .post(&format!("/schedules/{id}/{verb}"), &json!({}))
            .await?;
        ctx.show(&schedule, || {
            format!("schedule {id} is {}", render::value(&json!(schedule.state)))
        })
    };
    match command {
        ScheduleCommand::Add(args) => {
            let (when, goal) = match args.after_event {
                Some(goal) => (format!("{} {}", args.when, args.goal), goal),
                None => (args.when, args.goal),
            };
            let spec = NewSchedule {
                when,
                goal,
                twin_id: args.twin.resolve(&client).await?.twin_id,
                zone: args.zone,
                missed: if args.skip_missed {
                    Missed::Skip
                } else {
                    Missed::Run
                },
                budget: Budget {
                    seconds: args.max_seconds,
                    tokens: args.max_tokens,
                    calls: args.max_calls,
                },
                to_did: args.to,
                provenance: Default::default(),
                webhook: args.webhook,
            };
            let made: Schedule = client.post("/schedules", &spec).await?;
            ctx.show(&made, || render::clean_text(&added(&made)))
        }
        ScheduleCommand::List => {
            let all: Vec<Schedule> = client.get("/schedules").await?;
            ctx.show(&all, || listed(&all, ctx.width))
        }
        ScheduleCommand::Runs { id, limit } => {
            let only = id.map(|id| format!("&schedule={id}")).unwrap_or_default();
            let runs: Vec<Run> = client
                .get(&format!("/schedules/runs?limit={limit}{only}"))
                .await?;
            ctx.show(&runs, || results(&runs))
        }
        ScheduleCommand::Pause(Which { id }) => switch(id, "pause").await,
        ScheduleCommand::Resume(Which { id }) => switch(id, "resume").await,
        ScheduleCommand::Remove(Which { id }) => {
            let gone: Schedule = client.delete(&format!("/schedules/{id}")).await?;
            ctx.show(&gone, || format!("schedule {id} is removed"))
        }
    }
}

/// Formats an RFC 3339 time as local time in its own zone.
fn clock(at: &str) -> String {
    at.parse::<jiff::civil::DateTime>().map_or_else(
        |_| render::clean_line(at),
        |at| {
            at.strftime(if at.second() == 0 {
                "%a %-d %b %Y %H:%M"
            } else {
                "%a %-d %b %Y %T"
            })
            .to_string()
        },
    )
}

/// Confirms a new schedule with its next runs, so that a time that was misread shows at once.
fn added(schedule: &Schedule) -> String {
    let Schedule {
        id,
        spec,
        next,
        note,
        ..
    } = schedule;
    let times = match next.as_slice() {
        [] => spec.when.clone(),
        [once] => clock(once),
        more => more.iter().map(|at| clock(at) + ", ").collect::<String>() + "…",
    };
    let notes: String = spec
        .zone
        .iter()
        .chain(note)
        .map(|note| format!(" ({note})"))
        .collect();
    format!(
        "Scheduled: {}\nIt runs {times}{notes}\n`pagi schedule runs {id}` shows the results, `pagi schedule remove {id}` takes it back.",
        spec.goal
    )
}

fn listed(all: &[Schedule], width: Option<usize>) -> String {
    if all.is_empty() {
        return "nothing is scheduled; `pagi schedule add --help` shows how".into();
    }
    let mut table = Table::new(&["ID", "WHEN", "STATE", "NEXT", "GOAL"]);
    for one in all {
        table.row([
            one.id.to_string(),
            one.spec.when.clone(),
            render::value(&json!(one.state)),
            one.next.first().map(|at| clock(at)).unwrap_or_default(),
            one.spec.goal.clone(),
        ]);
    }
    table.render(width)
}

fn results(runs: &[Run]) -> String {
    if runs.is_empty() {
        return "nothing has run yet; `pagi schedule list` shows what is due".into();
    }
    let shown = runs.iter().rev().map(|run| {
        let head = format!(
            "{} · schedule {} · {} · {}",
            clock(&run.due_at),
            run.schedule_id,
            render::value(&json!(run.status)),
            run.goal
        );
        let error = run
            .delivery_error
            .as_ref()
            .map(|error| format!("\nnot delivered: {error}"))
            .unwrap_or_default();
        format!(
            "{}\n{}",
            render::dim(&render::clean_line(&head)),
            render::clean_text(&format!("{}{error}", run.text()))
        )
    });
    shown.collect::<Vec<_>>().join("\n\n")
}
