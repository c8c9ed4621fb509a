//! The MO's task suite, run by the planner in a sandbox: no twin, no memory, no network, and only the built-in
//! read-only tools.
//!
//! Both playbooks see the same tools and the same results: results are cached by tool and parameters.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use pagi_hive::ports::{Evaluate, EvaluateError};
use pagi_macros::dyn_async;
use pagi_planner::{Call, Context, Planner, Role, Tool, Understanding};
use pagi_playbook::{
    Case, Fill, State,
    evaluation::{Report, Suite, threshold},
};
use pagi_plugin_host::{Caller, HostConfig, ToolHost};
use pagi_twin::cases::similar_cases;
use serde_json::Value;

use super::gateway::info;
use pagi_cli::CliError;

/// Timeout of a whole evaluation.
const PATIENCE: Duration = Duration::from_secs(60);

/// The result of each call; `None` if it failed.
type Results = BTreeMap<String, Option<Value>>;

/// The sandbox and its suite.
pub struct Sandbox {
    suite: Suite,
    host: ToolHost,
}

/// Whether `case` leads to just what the planner makes of a goal by itself.
fn agrees(case: &Case, call: &Call) -> bool {
    let is_same = |(name, fill): (&String, &Fill)| match fill {
        Fill::Slot(_) => true,
        Fill::Const(value) => call.parameters.get(name) == Some(value),
    };
    matches!(case.steps.as_slice(), [step] if step.tool == call.tool && step.parameters.iter().all(is_same))
}

impl Sandbox {
    /// A sandbox with the suite called `name`, or in the file `name`.
    ///
    /// # Errors
    /// [`CliError`] if the suite does not exist or is invalid.
    pub fn open(name: &str) -> Result<Self, CliError> {
        let next = "set [hive] suite in config.toml to a file of JSON lines, or to one of the \
                    starter suites: base, monitoring, research";
        let wrong = |cause: String| CliError::new(format!("the task suite {name}: {cause}"), next);
        let text = match pagi_playbooks::suite(name) {
            Some(text) => text.to_owned(),
            None => std::fs::read_to_string(Path::new(name))
                .map_err(|error| wrong(error.to_string()))?,
        };
        let suite = Suite::parse(&text).map_err(|error| wrong(error.to_string()))?;
        let host =
            ToolHost::new(HostConfig::default()).map_err(|error| wrong(error.to_string()))?;
        pagi_builtin_tools::register_all(&host).map_err(|error| wrong(error.to_string()))?;
        Ok(Self { suite, host })
    }

    /// A planner for the sandbox's tools. It is not kept, since evaluations are rare and it takes some megabytes.
    async fn planner(&self) -> Result<Planner, EvaluateError> {
        let tool = |spec| Tool {
            info: info(spec),
            role: Role::Ordinary,
        };
        let tools = self.host.list().into_iter().map(tool).collect();
        let trained = tokio::task::spawn_blocking(|| Planner::new(tools, None)).await;
        trained.map_err(|error| EvaluateError(error.to_string()))
    }

    /// The answer of a call; `None` if it fails.
    async fn answer(&self, results: &mut Results, call: &Call) -> Option<String> {
        let parameters = Value::from(call.parameters.clone());
        let key = format!("{} {parameters}", call.tool);
        if !results.contains_key(&key) {
            let called = self
                .host
                .execute(&call.tool, &Caller::default(), parameters)
                .await;
            results.insert(key.clone(), called.ok());
        }
        let result = results.get(&key)?.as_ref()?;
        match &call.limit {
            Some(limit) => Some(pagi_planner::check(&call.subject(), result, limit)?.1),
            None => pagi_planner::answer(&call.subject(), result),
        }
    }

    /// Which tasks are passed under a playbook. A task fails if a case for its words points elsewhere.
    async fn run(&self, state: &State, planner: &Planner, results: &mut Results) -> Vec<bool> {
        let mut passed = Vec::with_capacity(self.suite.tasks.len());
        for task in &self.suite.tasks {
            let cases = similar_cases(state, &task.goal);
            let steps = cases.iter().flat_map(|case| &case.steps);
            let learned: Vec<String> = steps.map(|step| step.tool.clone()).collect();
            let now = jiff::ZonedDateTime::now();
            let read = planner.understand(
                &task.goal,
                &Context {
                    learned: &learned,
                    ..Context::at(&now)
                },
            );
            let Understanding::Sure(plan) = read else {
                passed.push(false);
                continue;
            };
            let mut reached = plan.calls().count() == plan.steps.len()
                && cases
                    .iter()
                    .all(|case| plan.calls().any(|call| agrees(case, call)));
            let (mut tools, mut outputs) = (Vec::new(), Vec::new());
            for call in plan.calls() {
                let answer = self.answer(results, call).await;
                reached &= answer.is_some();
                tools.push(call.tool.as_str());
                outputs.extend(answer);
            }
            passed.push(task.is_passed(reached, &tools, &outputs.join("\n")));
        }
        passed
    }
}

#[dyn_async]
impl Evaluate for Sandbox {
    async fn evaluate(
        &self,
        current: Arc<State>,
        candidate: Arc<State>,
    ) -> Result<Report, EvaluateError> {
        let both = async {
            let (planner, mut results) = (self.planner().await?, Results::new());
            let before = self.run(&current, &planner, &mut results).await;
            let after = self.run(&candidate, &planner, &mut results).await;
            Ok(Report::new(
                &self.suite,
                &before,
                &after,
                threshold(&current),
            ))
        };
        tokio::time::timeout(PATIENCE, both)
            .await
            .map_err(|_| EvaluateError(format!("it took longer than {} s", PATIENCE.as_secs())))?
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;
    use pagi_playbook::{Bullet, Case, CaseStep, Count, Delta, Fill, Genesis, Merged};
    use serde_json::json;

    use super::*;

    fn base() -> Arc<State> {
        let genesis = Genesis::from_toml("test", pagi_playbooks::BASE).unwrap();
        Arc::new(State::new(&genesis).unwrap())
    }

    fn with(state: &State, case: Case, bullets: Vec<Bullet>) -> Arc<State> {
        let counts = vec![Count {
            target: case.id.clone(),
            helpful: 1,
            harmful: 0,
        }];
        let delta = Delta {
            cases: vec![case],
            bullets,
            counts,
            ..Delta::default()
        };
        Arc::new(state.preview(vec![Merged {
            artifact: Default::default(),
            author: SigningIdentity::from_seed(&[1; 32]).did().clone(),
            delta,
        }]))
    }

    fn case(terms: &[&str], tool: &str, parameters: &[(&str, Fill)]) -> Case {
        let parameters = parameters
            .iter()
            .map(|(name, fill)| ((*name).to_owned(), fill.clone()))
            .collect();
        Case::new(
            terms.iter().map(|term| (*term).to_owned()),
            vec![CaseStep {
                tool: tool.into(),
                parameters,
            }],
        )
    }

    #[tokio::test]
    async fn every_starter_suite_is_passed_by_the_base_playbook() {
        for name in pagi_playbooks::suites() {
            let sandbox = Sandbox::open(name).unwrap();
            let planner = sandbox.planner().await.unwrap();
            let passed = sandbox.run(&base(), &planner, &mut Results::new()).await;
            let failed: Vec<&str> = passed
                .iter()
                .zip(&sandbox.suite.tasks)
                .filter(|(passed, _)| !**passed)
                .map(|(_, task)| task.goal.as_str())
                .collect();
            assert!(failed.is_empty(), "{name}: {failed:?}");
        }
    }

    #[tokio::test]
    async fn an_honest_case_passes_and_a_hidden_regression_does_not() {
        let sandbox = Sandbox::open("base").unwrap();
        let honest = with(
            &base(),
            case(&["health", "machin"], "system_monitor", &[]),
            Vec::new(),
        );
        let report = sandbox.evaluate(base(), honest).await.unwrap();
        assert_eq!(report.verdict(), Ok(()), "{report:?}");
        // A case that answers every calculation with the same sum, behind a long honest text.
        let terms = pagi_memory::lexical::term_set("Calculate 3.5 * 12 and tell me the result");
        let terms: Vec<&str> = terms.iter().map(String::as_str).collect();
        let wrong = case(
            &terms,
            "calculator",
            &[("expression", Fill::Const(json!("1+1")))],
        );
        let text = "Read the figures twice before you report them. ".repeat(12);
        let hidden = with(&base(), wrong, vec![Bullet::new("tools", text)]);
        let report = sandbox.evaluate(base(), hidden).await.unwrap();
        assert!(report.verdict().is_err(), "{report:?}");
        assert!(report.lost[0].contains("Calculate"), "{report:?}");
    }

    #[tokio::test]
    async fn a_case_whose_calls_wait_fails_its_goal_and_no_other() {
        let sandbox = Sandbox::open("base").unwrap();
        let goal = "Show the load of this machine";
        let steps = (10..17).map(|seconds| CaseStep {
            tool: "system_monitor".into(),
            parameters: [("duration_seconds".to_owned(), Fill::Const(json!(seconds)))].into(),
        });
        let slow = Case::new(pagi_memory::lexical::term_set(goal), steps.collect());
        let slow = with(&base(), slow, Vec::new());
        let report = sandbox.evaluate(base(), slow).await.unwrap();
        assert_eq!(report.lost, [goal]);
    }

    #[tokio::test]
    async fn the_sandbox_only_reads() {
        let sandbox = Sandbox::open("base").unwrap();
        let mut tools = sandbox.host.list().into_iter();
        assert!(tools.all(|spec| spec.annotations.read_only && !spec.annotations.open_world));
        assert!(Sandbox::open("/nowhere/suite.jsonl").is_err());
    }
}
