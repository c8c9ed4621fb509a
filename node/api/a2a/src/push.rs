//! Push notifications (section 4.3): each web hook gets the task whenever its state has changed, at least once.

use std::time::Duration;

use a2a::{A2AError, StreamResponse, TaskPushNotificationConfig};
use pagi_egress::WebError;
use reqwest::{Method, RequestBuilder};
use serde_json::json;

use crate::{
    Server,
    record::{Hook, Record, with_history},
    tasks::Watched,
};

const MAX_HOOKS: usize = 4;
const MAX_CONFIG_BYTES: usize = 8 * 1024;
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum retries of a web hook. The backoff doubles from one second, so the last comes after about 18 hours.
const MAX_FAILURES: u32 = 16;

impl Server {
    fn request(&self, hook: &Hook) -> Result<RequestBuilder, WebError> {
        let config = &hook.config;
        let web = if hook.may_be_local {
            &self.web
        } else {
            &self.public_web
        };
        let mut request = web.request(Method::POST, &config.url)?.timeout(TIMEOUT);
        if let Some(token) = &config.token {
            request = request.header("x-a2a-notification-token", token);
        }
        if let Some(login) = &config.authentication {
            let credentials = login.credentials.as_deref().unwrap_or_default();
            request = request.header("authorization", format!("{} {credentials}", login.scheme));
        }
        Ok(request)
    }

    /// Adds a web hook, replacing any with the same id, and returns it as stored.
    pub(crate) fn add_hook(
        &self,
        record: &mut Record,
        mut config: TaskPushNotificationConfig,
        may_be_local: bool,
    ) -> Result<TaskPushNotificationConfig, A2AError> {
        config.task_id.clone_from(&record.task.id);
        config.id = config
            .id
            .filter(|id| !id.is_empty())
            .or_else(|| Some(a2a::new_task_id()));
        let hook = Hook {
            config: config.clone(),
            may_be_local,
            settled: record.version,
        };
        let usable = self.request(&hook).and_then(|request| Ok(request.build()?));
        let hint = if may_be_local {
            ""
        } else {
            " (a local address needs a token with the right `approve`)"
        };
        usable.map_err(|why| {
            A2AError::invalid_params(format!("the web hook cannot be used: {why}{hint}"))
        })?;
        record.hooks.retain(|hook| hook.config.id != config.id);
        if record.hooks.len() >= MAX_HOOKS || json!(config).to_string().len() > MAX_CONFIG_BYTES {
            return Err(A2AError::invalid_params(format!(
                "a task has at most {MAX_HOOKS} web hooks of {MAX_CONFIG_BYTES} bytes"
            )));
        }
        record.hooks.push(hook);
        Ok(config)
    }

    /// Posts the task to the hook; returns `true` if no retry is needed.
    async fn post(&self, hook: &Hook, record: &Record) -> bool {
        let event = StreamResponse::Task(with_history(record.task.clone(), Some(0)));
        let sent =
            async { Ok::<_, WebError>(self.request(hook)?.json(&event).send().await?.status()) };
        match sent.await {
            Ok(status) => !status.is_server_error() && ![408, 429].contains(&status.as_u16()),
            Err(error) => matches!(error, WebError::Denied(_)),
        }
    }

    /// Sends a task's push notifications until the task is closed.
    pub(crate) async fn push(&self, key: &str) -> Result<(), A2AError> {
        let mut failures = 0;
        loop {
            let Watched {
                record, mut events, ..
            } = self.tasks.watch(key).await?;
            if !record.is_open() {
                return Ok(());
            }
            let mut has_failed = false;
            for tried in record
                .hooks
                .iter()
                .filter(|hook| hook.settled < record.version)
            {
                if !self.post(tried, &record).await && failures < MAX_FAILURES {
                    has_failed = true;
                    continue;
                }
                let mut settle = |now: &mut Record| {
                    let same = now
                        .hooks
                        .iter_mut()
                        .filter(|hook| hook.config.id == tried.config.id);
                    same.for_each(|hook| hook.settled = hook.settled.max(record.version));
                    Ok(Vec::new())
                };
                self.tasks.change(key, &mut settle).await?;
            }
            let state = &record.task.status.state;
            let news = async {
                while let Ok(event) = events.recv().await {
                    if matches!(event, StreamResponse::StatusUpdate(news) if news.status.state != *state)
                    {
                        break;
                    }
                }
            };
            failures = if !has_failed {
                news.await;
                0
            } else if tokio::time::timeout(Duration::from_secs(1 << failures), news)
                .await
                .is_ok()
            {
                0
            } else {
                failures + 1
            };
        }
    }
}
