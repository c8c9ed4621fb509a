//! Context building, planning and inference as standalone operations for the control API.

use pagi_api::goal::{
    BuildContext, BuiltContext, InferRequest, InferResponse, Plan, PlanRequest, SuggestedCall,
};
use pagi_api::{callers::Marks, tools::ToolInfo};
use pagi_inference::{ChatModel, ModelError, Question, attachments};
use pagi_memory::lexical::{Bm25, term_set};
use pagi_messages::EventType;
use pagi_permission::Access;
use pagi_planner::{Understanding, add_own_did};
use pagi_playbook::Playbook;
use pagi_policy::Subject;
use pagi_store::Role;
use serde_json::json;

use crate::{
    cases::known_cases,
    context::{self, Material, Told},
    conversation::{date_line, opening, time_zone, who},
    error::TwinError,
    intents::Intent,
    marks,
    mind::{Mind, event_now},
    twins::{check_goal, elapsed_ms},
};

/// The name of the engine that needs no model.
pub(crate) const PLANNER: &str = "planner";

/// Why `POST /infer` gave no answer.
#[derive(Debug, thiserror::Error)]
pub enum InferError {
    /// The model is unavailable.
    #[error(transparent)]
    Model(#[from] pagi_inference::ModelError),
    /// Anything else.
    #[error(transparent)]
    Twin(#[from] TwinError),
}

impl Mind {
    /// Builds the context of a goal.
    ///
    /// # Errors
    /// [`TwinError::UnknownTwin`], [`TwinError::Invalid`].
    pub async fn build_context(
        &self,
        request: BuildContext,
        emotional: bool,
    ) -> Result<BuiltContext, TwinError> {
        let owner = Access::default();
        let (built, ..) = self.context_for(request, emotional, &owner, false).await?;
        Ok(built)
    }

    /// As [`Mind::build_context`]. Only the owner sees the mood, and a model receives the goal and the tools
    /// separately. Also returns the marks of the outside text in the context.
    pub(crate) async fn context_for(
        &self,
        request: BuildContext,
        emotional: bool,
        access: &Access,
        for_model: bool,
    ) -> Result<(BuiltContext, Told, Marks), TwinError> {
        self.require(&request.twin_id)?;
        check_goal(&request.goal)?;
        let (built, told, marks) = self
            .assemble(
                &request.twin_id,
                &request.goal,
                emotional,
                access,
                for_model,
            )
            .await?;
        let event = event_now(
            EventType::ContextBuilt,
            "context",
            json!({"tokens": built.tokens, "sources": built.sources.len(), "emotional": emotional}),
        )
        .about_twin(&request.twin_id);
        self.store().append_event(event).await?;
        Ok((built, told, marks))
    }

    pub(crate) async fn assemble(
        &self,
        twin_id: &str,
        goal: &str,
        emotional: bool,
        access: &Access,
        for_model: bool,
    ) -> Result<(BuiltContext, Told, Marks), TwinError> {
        let adopted = self.inner.collective.playbook();
        let playbook = Playbook::from_document(adopted.state.settings()).unwrap_or_default();
        let founding = adopted.state.founding();
        let founding = Playbook::from_document(founding).unwrap_or_default();
        let mut tools = self.catalog(twin_id).await;
        tools.retain(|tool| access.may_call(&tool.name, !tool.read_only));
        let is_owner = access.caller().is_none();
        let memory = self.memory().within(access.memories(), Marks::new());
        let mut memories = memory.context(twin_id, goal).await?;
        // The running goal was just added to memory; it is not prior knowledge.
        let newest = memories.last();
        if newest.is_some_and(|entry| entry.role == Role::User && entry.content == goal) {
            memories.pop();
        }
        let emotion = self.emotion_record(twin_id)?;
        let situation = match for_model {
            true => String::new(),
            false => {
                who(&self.require(twin_id)?.state, is_owner)
                    + &date_line(&jiff::ZonedDateTime::now(), time_zone().as_deref())
            }
        };
        let mut cases = known_cases(&adopted.state);
        if for_model {
            marks::drop_inherited(&mut memories);
            marks::without_outside_text(&mut cases, goal, &tools);
        }
        let twins = self.store().list_twins()?;
        let own = twins.iter().filter_map(|twin| twin.did.parse().ok());
        let mut marked = marks::by_reference(&memories, &adopted.state, &own.collect());
        let (built, told) = context::build(Material {
            situation: &situation,
            twin_id,
            goal,
            playbook: &playbook,
            founding: &founding,
            tools: &tools,
            memories,
            cases: &cases,
            bullets: adopted
                .state
                .bullets()
                .map(|(bullet, _)| (bullet.id.clone(), bullet.text.clone()))
                .collect(),
            emotion: (emotional && is_owner).then_some(&emotion),
            for_model,
        });
        let shown = built.sources.iter().filter(|part| part.layer != "system");
        let marks = shown.filter_map(|part| marked.remove(&part.reference));
        let marks = marks.flatten().collect();
        Ok((built, told, marks))
    }

    /// Plans a goal without running it.
    ///
    /// # Errors
    /// [`TwinError::UnknownTwin`], [`TwinError::Invalid`], [`TwinError::Stopped`].
    pub async fn plan(&self, request: PlanRequest) -> Result<Plan, TwinError> {
        check_goal(&request.goal)?;
        let twin_id = request.twin_id.as_deref();
        match twin_id {
            Some(twin_id) => self.going(&self.require(twin_id)?)?,
            None => self
                .stopped(None)
                .map_or(Ok(()), |stop| Err(TwinError::Stopped(stop)))?,
        }
        let adopted = self.inner.collective.playbook();
        let asked = (twin_id.unwrap_or_default(), request.goal.as_str());
        let owner = Access::default();
        let analysis = self.analyse(asked, &adopted.state, &owner, None).await?;
        let mut plan = analysis.plan(&request.goal);
        // A plan holds only calls of tools that would be made; a question to the user is among what is missing.
        let is_sure = matches!(analysis.understanding, Some(Understanding::Sure(_)));
        plan.steps
            .retain(|step| is_sure && Intent::named(&step.tool).is_none());
        if is_sure && plan.steps.is_empty() {
            plan.missing
                .push("the twin answers this by itself, without a tool".to_owned());
        }
        if let Some(twin_id) = twin_id {
            let did = self.require(twin_id)?.did;
            for step in &mut plan.steps {
                add_own_did(&step.tool, &mut step.parameters, &did);
            }
        }
        let mut event = event_now(
            EventType::PlanCreated,
            "planner",
            json!({"steps": plan.steps.len(), "case": plan.case}),
        );
        event.twin_id = request.twin_id;
        self.store().append_event(event).await?;
        Ok(plan)
    }

    /// Asks the inference gateway.
    ///
    /// A language model answers freely. Without one, the planner, which writes no prose, answers with the parts of
    /// the context that fit the input best, and the calls it would make.
    ///
    /// # Errors
    /// [`TwinError::UnknownTwin`], [`TwinError::Invalid`], [`TwinError::Stopped`];
    /// [`InferError`] if the model is unavailable.
    pub async fn infer(&self, request: InferRequest) -> Result<InferResponse, InferError> {
        self.going(&self.require(&request.twin_id)?)?;
        check_goal(&request.input)?;
        let twin_id = Some(request.twin_id.as_str());
        self.judge_alone(twin_id, Subject::Goal(&request.input))
            .await?;
        let start = std::time::Instant::now();
        let model = self.language_model();
        let name = model.as_ref().map_or(PLANNER, ChatModel::name);
        let event = event_now(
            EventType::InferenceRequested,
            "inference",
            json!({"model": name, "input_bytes": request.input.len()}),
        )
        .about_twin(&request.twin_id);
        self.store()
            .append_event(event)
            .await
            .map_err(TwinError::from)?;
        let by_planner = async |fallback| {
            Ok::<_, TwinError>(InferResponse {
                output: self.extract(&request).await?,
                model: PLANNER.to_owned(),
                fallback,
                ..InferResponse::default()
            })
        };
        let mut answer = match &model {
            None => by_planner(None).await?,
            Some(model) => match self.infer_with(model, &request).await {
                Ok(answer) => answer,
                Err(error)
                    if model.fall_back_to_planner
                        || model.is_small() && request.tools.is_empty() =>
                {
                    by_planner(Some(error.to_string())).await?
                }
                Err(error) => return Err(error.into()),
            },
        };
        self.judge_alone(twin_id, Subject::Output(&answer.output))
            .await?;
        for call in &answer.calls {
            self.judge_call(twin_id, &call.name, &call.parameters)
                .await?;
        }
        answer.duration_ms = elapsed_ms(start);
        let event = event_now(
            EventType::InferenceCompleted,
            "inference",
            json!({"model": answer.model, "output_bytes": answer.output.len(),
                "duration_ms": answer.duration_ms}),
        )
        .about_twin(&request.twin_id);
        self.store()
            .append_event(event)
            .await
            .map_err(TwinError::from)?;
        Ok(answer)
    }

    async fn infer_with(
        &self,
        model: &ChatModel,
        request: &InferRequest,
    ) -> Result<InferResponse, ModelError> {
        let founding = self.inner.collective.playbook();
        let founding = Playbook::from_document(founding.state.founding()).unwrap_or_default();
        // A small model has its own instructions for calls, and further ones lead it astray.
        let system = match model.is_small() && !request.tools.is_empty() {
            true => String::new(),
            false => founding.instructions.system_prompt,
        };
        let context = request.context.as_deref().unwrap_or_default();
        let tools = request.tools.iter().map(|tool| ToolInfo {
            name: tool.name.clone(),
            description: tool.description.clone(),
            parameters: tool.parameters.clone(),
            read_only: true,
            examples: Default::default(),
        });
        let question = Question {
            messages: &opening(&system, context, attachments::message(&request.input, &[])),
            tools: &tools.collect::<Vec<_>>(),
            schema: None,
            max_tokens: request.max_tokens,
        };
        let turn = model.ask(question, &mut |_| {}).await?;
        let calls = turn.calls.into_iter().map(|call| SuggestedCall {
            parameters: serde_json::from_str(&call.arguments).unwrap_or(call.arguments.into()),
            name: call.name,
        });
        Ok(InferResponse {
            output: turn.text,
            model: model.name().to_owned(),
            calls: calls.collect(),
            incomplete: turn.broken.map(|why| why.to_string()),
            usage: turn.usage,
            first_token_ms: turn.first_token.map(|time| time.as_millis() as u64),
            ..InferResponse::default()
        })
    }

    async fn extract(&self, request: &InferRequest) -> Result<String, TwinError> {
        let plan = self
            .plan(PlanRequest {
                twin_id: Some(request.twin_id.clone()),
                goal: request.input.clone(),
            })
            .await?;
        let mut output = String::new();
        let lines = context::passages(request.context.as_deref().unwrap_or_default());
        let index = Bm25::new(lines.iter().map(|line| [(*line, 1.0)]));
        for (at, _) in index.rank(&term_set(&request.input)).into_iter().take(3) {
            if let Some(line) = lines.get(at) {
                output.push_str(line.replace("\\n", "\n").trim());
                output.push('\n');
            }
        }
        if plan.steps.is_empty() {
            output.push_str(&plan.missing.join("\n"));
        } else {
            let calls: Vec<String> = plan
                .steps
                .iter()
                .map(|step| format!("{} {}", step.tool, step.parameters))
                .collect();
            output.push_str(&format!(
                "To answer this I would call: {}",
                calls.join("; then ")
            ));
        }
        Ok(output)
    }
}
