//! Gives schedules access to the mind, mail and the web, and defines the tools for schedules and reminders.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use pagi_api::{ApiError, goal::ToolReply, schedules::*};
use pagi_gateway::api_error;
use pagi_macros::dyn_async;
use pagi_mail::Mail;
use pagi_messages::Did;
use pagi_plugin_host::{ToolError, Web};
use pagi_schedule::{CANCEL_REMINDER, Host, LIST_REMINDERS, SET_REMINDER, Scheduler, Selection};
use pagi_store::{Batch, Store};
use pagi_twin::{Mind, ports::SCHEDULE_GOAL};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Gateway,
    node_tools::{Native, READS, WRITES, failed, native, read, twin_or_default},
};

const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(20);

struct Rooms {
    mind: Mind,
    mail: Mail,
    web: Web,
    node: Did,
    data_dir: PathBuf,
}

pub(super) fn open(
    store: &Store,
    mind: &Mind,
    mail: &Mail,
    gateway: &Gateway,
    node: &Did,
    data_dir: &Path,
) -> Result<Arc<Scheduler>, ApiError> {
    let rooms = Rooms {
        mind: mind.clone(),
        mail: mail.clone(),
        web: gateway.host().web().clone(),
        node: node.clone(),
        data_dir: data_dir.to_owned(),
    };
    let scheduler = Scheduler::open(store.clone(), Arc::new(rooms))?;
    for tool in [
        schedule_goal(scheduler.clone()),
        set_reminder(scheduler.clone()),
        list_reminders(scheduler.clone(), mind.clone()),
        cancel_reminder(scheduler.clone(), mind.clone()),
    ] {
        gateway
            .host()
            .register_native(Arc::new(tool))
            .map_err(api_error)?;
    }
    Ok(scheduler)
}

fn when_schema() -> Value {
    json!({"type": "string", "format": "when",
        "description": "in 2 hours, tomorrow at 9, every Monday at 8:30, 2027-03-01 14:00, or cron"})
}

fn date_schema() -> Value {
    json!({"type": "string", "format": "date", "description": "the day on which it is due, such as 2027-03-01"})
}

/// A tool's result: the members of `reply`, and `more`.
fn result(reply: &ToolReply, mut more: Value) -> Value {
    if let (Some(all), Value::Object(reply)) = (more.as_object_mut(), json!(reply)) {
        all.extend(reply);
    }
    more
}

/// Runs `change` as a task of its own, so that stopping the goal cannot leave it half done.
async fn to_the_end<T: Send + 'static>(
    change: impl Future<Output = Result<T, ApiError>> + Send + 'static,
) -> Result<T, ToolError> {
    pagi_api::spawn(change)
        .await
        .map_err(failed)?
        .map_err(failed)
}

fn schedule_goal(scheduler: Arc<Scheduler>) -> Native {
    native(
        SCHEDULE_GOAL,
        "Schedules a goal for the twin to carry out later, once or again and again",
        json!({"type": "object", "required": ["when", "goal"], "additionalProperties": false, "properties": {
            "when": when_schema(),
            "goal": {"type": "string", "description": "what to do then"}}}),
        WRITES,
        move |caller, parameters| {
            let scheduler = scheduler.clone();
            async move {
                let spec = NewSchedule {
                    twin_id: caller.twin_id.unwrap_or_default(),
                    provenance: caller.provenance,
                    ..read(parameters)?
                };
                let (made, reply) =
                    to_the_end(async move { scheduler.schedule_goal(spec).await }).await?;
                Ok(result(&reply, json!({"id": made.id, "next": made.next})))
            }
        },
    )
}

fn set_reminder(scheduler: Arc<Scheduler>) -> Native {
    #[derive(Deserialize)]
    struct Parameters {
        when: String,
        text: String,
    }
    native(
        SET_REMINDER,
        "Sets a reminder for the user, once or again and again",
        json!({"type": "object", "required": ["when", "text"], "additionalProperties": false, "properties": {
            "when": when_schema(),
            "text": {"type": "string", "minLength": 1, "description": "what to be reminded of, such as: call Anna"}}}),
        WRITES,
        move |caller, parameters| {
            let scheduler = scheduler.clone();
            async move {
                let Parameters { when, text } = read(parameters)?;
                let twin_id = caller.twin_id.unwrap_or_default();
                let (made, reply) = to_the_end(async move {
                    scheduler
                        .set_reminder(twin_id, when, &text, caller.provenance)
                        .await
                })
                .await?;
                Ok(result(&reply, json!({"id": made.id, "next": made.next})))
            }
        },
    )
}

fn list_reminders(scheduler: Arc<Scheduler>, mind: Mind) -> Native {
    native(
        LIST_REMINDERS,
        "Lists the user's reminders and scheduled goals, with their times",
        json!({"type": "object", "additionalProperties": false, "properties": {
            "date": date_schema(),
            "about": {"type": "string", "description": "words of the reminder, such as: dentist"}}}),
        READS,
        move |caller, parameters| {
            let (scheduler, mind) = (scheduler.clone(), mind.clone());
            async move {
                let twin_id = twin_or_default(&mind, &caller, None)?;
                let selection: Selection = read(parameters)?;
                let (found, reply) = scheduler
                    .list_reminders(&twin_id, &selection)
                    .await
                    .map_err(failed)?;
                // A web hook's URL is often a secret, so the schedule is not passed on whole.
                let brief = |one: &Schedule| json!({"id": one.id, "goal": one.spec.goal, "next": one.next.first()});
                let reminders: Vec<Value> = found.iter().map(brief).collect();
                Ok(result(&reply, json!({"reminders": reminders})))
            }
        },
    )
}

fn cancel_reminder(scheduler: Arc<Scheduler>, mind: Mind) -> Native {
    native(
        CANCEL_REMINDER,
        "Cancels a reminder or a scheduled goal, so that it does not come again",
        json!({"type": "object", "additionalProperties": false, "properties": {
            "about": {"type": "string", "description": "words of the reminder, such as: dentist"},
            "date": date_schema(),
            "id": {"type": "integer", "minimum": 1, "description": "the reminder's number"},
            "all": {"type": "boolean", "description": "every reminder that matches; the user is asked first"},
            "ids": {"type": "array", "items": {"type": "integer", "minimum": 1}, "minItems": 1,
                "description": "the numbers that the user confirmed after `all`"}}}),
        WRITES,
        move |caller, parameters| {
            let (scheduler, mind) = (scheduler.clone(), mind.clone());
            async move {
                let twin_id = twin_or_default(&mind, &caller, None)?;
                let selection: Selection = read(parameters)?;
                let (cancelled, reply) =
                    to_the_end(
                        async move { scheduler.cancel_reminder(&twin_id, &selection).await },
                    )
                    .await?;
                Ok(result(&reply, json!({"cancelled": cancelled})))
            }
        },
    )
}

#[dyn_async]
impl Host for Rooms {
    fn is_active(&self, twin_id: &str) -> bool {
        self.mind.is_active(twin_id)
    }

    async fn check(&self, spec: &mut NewSchedule) -> Result<(), ApiError> {
        if spec.twin_id.is_empty() {
            let none = "there is no twin to run it; `pagi twin create` makes one";
            let twin = pagi_api::twins::Twin::default_of(self.mind.twins()?);
            spec.twin_id = twin.ok_or_else(|| ApiError::invalid(none))?.twin_id;
        }
        if let Some(url) = &spec.webhook {
            self.web.client_for(url).map_err(api_error)?;
        }
        self.mind.check_scheduled(spec).await?;
        self.messages(spec, &Run::default()).map(drop)
    }

    async fn run(&self, spec: &NewSchedule, approvals: &mut Vec<u64>) -> (RunStatus, String) {
        self.mind.run_scheduled(spec, approvals).await
    }

    fn answered(&self, approvals: &[u64]) -> Option<(RunStatus, String)> {
        self.mind.answered(approvals, 500)
    }

    fn may_act(&self) -> bool {
        self.mind.permissions().schedules_may_act()
    }

    fn messages(&self, spec: &NewSchedule, run: &Run) -> Result<Batch, ApiError> {
        let text = format!(
            "{}\n(schedule {}, run {})",
            run.text(),
            run.schedule_id,
            run.id
        );
        Ok(self
            .mail
            .result_messages(&spec.twin_id, spec.to_did.as_deref(), &text)?)
    }

    fn notify(&self, run: &Run) {
        self.mail.wake_outbox();
        tracing::info!(
            "schedule {} has a result: `pagi schedule runs` shows it",
            run.schedule_id
        );
        let page = if run.status == RunStatus::Waiting {
            "approvals"
        } else {
            "schedules"
        };
        let body = format!("{:.400}", run.text().replace('<', "‹"));
        super::desktop::notify(format!("{:.80}", run.goal), body, page, &self.data_dir);
    }

    async fn post(&self, url: &str, run: &Run) -> Result<(), ApiError> {
        let request = self
            .web
            .client_for(url)
            .map_err(api_error)?
            .post(url)
            .timeout(WEBHOOK_TIMEOUT)
            .header("idempotency-key", format!("\"{}/{}\"", self.node, run.id));
        match request.json(run).send().await {
            Ok(answer) if answer.status().is_success() => Ok(()),
            Ok(answer) => Err(ApiError::Upstream(format!(
                "the web hook answered {}",
                answer.status()
            ))),
            // A web hook's URL is often a secret, so it is left out.
            Err(error) => Err(ApiError::Upstream(format!(
                "the web hook was not reached: {}",
                error.without_url()
            ))),
        }
    }
}
