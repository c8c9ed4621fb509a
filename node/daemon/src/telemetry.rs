//! The log, and OpenTelemetry traces of goals.

use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{ExporterBuildError, SpanExporter};
use opentelemetry_sdk::{Resource, trace::SdkTracerProvider};
use tracing_subscriber::{EnvFilter, filter::Targets, prelude::*};

/// Sends the remaining spans when it is dropped.
pub struct Traces(Option<SdkTracerProvider>);

impl Drop for Traces {
    fn drop(&mut self) {
        if let Some(Err(error)) = self.0.as_ref().map(SdkTracerProvider::shutdown) {
            tracing::warn!(%error, "the last traces were not sent");
        }
    }
}

/// Logs to stderr: warnings, more with `-v`, or what `PAGI_LOG` or `RUST_LOG` asks for.
pub fn start(verbose: u8) -> Traces {
    let default = match verbose {
        0 => "warn",
        1 => {
            "warn,pagi=info,pagi_hive=info,pagi_swarm=info,pagi_twin=info,pagi_inference=info,pagi_work=info"
        }
        _ => {
            "info,pagi=debug,pagi_hive=debug,pagi_swarm=debug,pagi_twin=debug,pagi_inference=debug,pagi_work=debug"
        }
    };
    let default = format!("{default},{}", pagi_swarm::LOG_FILTER);
    let filter = EnvFilter::try_from_env("PAGI_LOG")
        .or_else(|_| EnvFilter::try_from_default_env())
        .unwrap_or_else(|_| EnvFilter::new(default));
    // Installing a second subscriber fails, which only happens when tests share a process. Write errors are not
    // reported: the report would go to stderr too, and panic.
    let log = tracing_subscriber::fmt::layer()
        .log_internal_errors(false)
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .with_filter(filter);
    let provider = provider();
    // Log lines may hold what the user wrote, so only these spans leave the node.
    let goals = Targets::new().with_target(pagi_api::goal::SPAN_TARGET, tracing::Level::TRACE);
    let traces = provider.iter().flatten().next().map(|provider| {
        tracing_opentelemetry::layer()
            .with_tracer(provider.tracer("pagi"))
            .with_location(false)
            .with_threads(false)
            .with_filter(goals)
    });
    let _ = tracing_subscriber::registry()
        .with(log)
        .with(traces)
        .try_init();
    Traces(
        provider
            .inspect_err(|error| tracing::warn!(%error, "no traces are sent"))
            .unwrap_or_default(),
    )
}

/// An OTLP/HTTP exporter, if the standard variables name an endpoint.
fn provider() -> Result<Option<SdkTracerProvider>, ExporterBuildError> {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    if !is_set("OTEL_EXPORTER_OTLP_ENDPOINT") && !is_set("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") {
        return Ok(None);
    }
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut resource = Resource::builder();
    if !is_set("OTEL_SERVICE_NAME") {
        resource = resource.with_service_name("pagi");
    }
    let exporter = SpanExporter::builder().with_http().build()?;
    Ok(Some(
        SdkTracerProvider::builder()
            .with_resource(resource.build())
            .with_batch_exporter(exporter)
            .build(),
    ))
}
