//! Takes a reading, and acts if it passes the goal's limit.

use crate::{
    Mind,
    executive::{Outcome, Stop},
    planner::{Conditional, ToolInfo},
    ports::Adopted,
    trace::Trace,
};

impl Mind {
    pub(crate) async fn run_conditional(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        tools: &[ToolInfo],
        conditional: Conditional<'_>,
    ) -> Result<Outcome, Stop> {
        let readers: Vec<ToolInfo> = tools
            .iter()
            .filter(|tool| tool.read_only)
            .cloned()
            .collect();
        let mut outcome = self
            .run_part(trace, playbook, &readers, &conditional.check)
            .await?;
        // The reading alone is no lesson for the whole goal.
        (outcome.whole, outcome.case) = (false, None);
        let (judged, tool) = (&mut outcome.judged, &conditional.tool.name);
        let acted = match conditional.holds(&outcome.calls).filter(|_| judged.reached) {
            None => Err(format!(
                "`{tool}` was not called: the condition could not be measured"
            )),
            Some(false) => Ok(format!(
                "So `{tool}` was not called. This was checked once, now"
            )),
            Some(true) => {
                let called = self
                    .call_tool(
                        trace,
                        playbook,
                        tool,
                        conditional.parameters(&judged.output),
                    )
                    .await?;
                called
                    .map(|_| format!("So `{tool}` was called"))
                    .map_err(|failure| failure.message)
            }
        };
        judged.reached = acted.is_ok();
        let (Ok(line) | Err(line)) = acted;
        judged.output = format!("{}\n{line}.", judged.output);
        Ok(outcome)
    }
}
