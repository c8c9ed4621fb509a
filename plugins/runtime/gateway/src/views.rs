//! Tools and their failures as the API shows them.

use pagi_api::{
    ApiError, Thing, Violation,
    tools::{Tool, ToolDefinition},
};
use pagi_plugin_host::{ToolError, ToolSource, ToolSpec};

/// Number of examples listed for a tool that comes with the node, which may have hundreds.
const LISTED_EXAMPLES: usize = 3;

pub(crate) fn view(spec: ToolSpec, allowed: Option<bool>) -> Tool {
    let listed = match spec.source {
        ToolSource::Registered | ToolSource::Plugin { .. } => usize::MAX,
        _ => LISTED_EXAMPLES,
    };
    Tool {
        example_count: spec.examples.len(),
        source: match spec.source {
            ToolSource::Skill => "skill".to_owned(),
            ToolSource::Native => "native".to_owned(),
            ToolSource::Registered => "registered".to_owned(),
            ToolSource::Plugin { name, version } => format!("plugin:{name}@{version}"),
            ToolSource::Bridge { name } => format!("plugin:{name}"),
            ToolSource::Agent { name } => format!("agent:{name}"),
            ToolSource::Server { name } => format!("mcp:{name}"),
        },
        definition: ToolDefinition {
            name: spec.name,
            description: spec.description,
            plugin_url: spec.plugin_url,
            endpoint: spec.endpoint,
            parameters: spec.parameters,
            read_only: spec.annotations.read_only,
            idempotent: spec.annotations.idempotent,
            annotations: None,
            examples: spec.examples.iter().take(listed).cloned().collect(),
        },
        twin_id: spec.owner_twin,
        allowed,
        unreachable: None,
    }
}

/// The API error for a failed registration. An invalid module is the caller's error, not an upstream one.
pub(crate) fn unusable(error: ToolError) -> ApiError {
    match api_error(error) {
        ApiError::Upstream(reason) => ApiError::invalid(reason),
        other => other,
    }
}

/// A tool's failure as the API reports it.
pub fn api_error(error: ToolError) -> ApiError {
    match error {
        ToolError::Unknown { name } => ApiError::NotFound {
            what: Thing::Tool,
            id: name,
        },
        ToolError::InvalidParameters { ref violations, .. } => ApiError::Invalid {
            detail: error.to_string(),
            violations: violations
                .iter()
                .map(|violation| Violation {
                    path: violation.path.clone(),
                    message: violation.message.clone(),
                })
                .collect(),
        },
        ToolError::InvalidSpec { .. } | ToolError::InvalidManifest { .. } => {
            ApiError::invalid(error.to_string())
        }
        ToolError::Advised { error, next } => api_error(*error).with_next(next),
        ToolError::Denied { reason } => ApiError::Forbidden(reason),
        ToolError::Conflict { reason } => ApiError::Conflict(reason),
        // The tool ran and gave its own reason for refusing the request.
        ToolError::Failed { message } => ApiError::invalid(message),
        ToolError::Timeout { .. } => ApiError::Timeout(error.to_string()),
        other => ApiError::Upstream(other.to_string()),
    }
}
