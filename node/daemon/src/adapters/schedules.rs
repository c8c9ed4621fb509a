//! Gives schedules access to the mind, mail and the web, and defines the tool that creates a schedule.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use pagi_api::{ApiError, schedules::*};
use pagi_gateway::api_error;
use pagi_macros::dyn_async;
use pagi_mail::Mail;
use pagi_messages::Did;
use pagi_plugin_host::Web;
use pagi_schedule::{Host, Scheduler};
use pagi_store::{Batch, Store};
use pagi_twin::{Mind, ports::SCHEDULE_GOAL};
use serde_json::json;

use super::{
    Gateway,
    node_tools::{Native, WRITES, failed, native, read},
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
    gateway
        .host()
        .register_native(Arc::new(schedule_goal(scheduler.clone())))
        .map_err(api_error)?;
    Ok(scheduler)
}

fn schedule_goal(scheduler: Arc<Scheduler>) -> Native {
    native(
        SCHEDULE_GOAL,
        "Schedules a reminder or a goal for later, once or again and again",
        json!({"type": "object", "required": ["when", "goal"], "additionalProperties": false, "properties": {
            "when": {"type": "string", "description": "in 2 hours, tomorrow at 9, every Monday at 8:30, 2027-03-01 14:00, or cron"},
            "goal": {"type": "string", "description": "what to do then, or: Remind me to …"}}}),
        WRITES,
        move |caller, parameters| {
            let scheduler = scheduler.clone();
            async move {
                let spec = NewSchedule {
                    twin_id: caller.twin_id.unwrap_or_default(),
                    ..read(parameters)?
                };
                // Spawned, so that stopping the goal cannot leave the schedule half added.
                let made = pagi_api::spawn(async move { scheduler.add(spec).await })
                    .await
                    .map_err(failed)?
                    .map_err(failed)?;
                Ok(
                    json!({"text": pagi_cli::schedule::added(&made), "id": made.id, "next": made.next}),
                )
            }
        },
    )
}

#[dyn_async]
impl Host for Rooms {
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
        let mut open = std::process::Command::new(crate::process::own_file());
        open.args(["ui", page, "--data-dir"])
            .arg(&self.data_dir)
            .env_remove("PAGI_CONTROL");
        let (title, body) = (
            format!("{:.80}", run.goal),
            format!("{:.400}", run.text().replace('<', "‹")),
        );
        tokio::task::spawn_blocking(move || {
            if let Err(error) = pagi_twin::actuator::notify_and_open(&title, &body, open) {
                tracing::debug!(%error, "a result was not shown on the desktop");
            }
        });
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
