//! WebAssembly components of the world in `plugins/examples/wit`, with WASI 0.2 and the powers that the user granted.
//!
//! An instance is reused for the next call of the same twin, since starting an interpreter costs far more than a
//! call. One that failed or was interrupted is dropped.

use std::{
    io::Write,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use pagi_api::tools::Powers;
use pagi_macros::dyn_async;
use serde_json::Value;
use sha2::{Digest, Sha256};
use tokio::{io::AsyncReadExt, sync::Mutex};
use wasmtime::{
    Config, Engine, Store, StoreContextMut, StoreLimits, StoreLimitsBuilder, Strategy,
    component::{Component, InstancePre, Linker, ResourceTable, TypedFunc},
};
use wasmtime_wasi::{
    FsPerms, HostWallClock, WasiCtx, WasiCtxView, WasiView, p2::pipe::MemoryOutputPipe,
};

use crate::{
    Caller, HostConfig, ToolError, WasmLimits, Web,
    discover::Runner,
    error::excerpt,
    wasm::{brief, read_module},
};

/// Maximum size of a component file, in bytes. Components embed whole interpreters, so this and the memory limit
/// are higher than for core modules.
const MAX_FILE_BYTES: u64 = 64 << 20;
const MAX_MEMORY_BYTES: usize = 256 << 20;
const MAX_STDERR_BYTES: usize = 64 << 10;
const SHOWN_STDERR_BYTES: usize = 300;
/// Maximum open files and streams per instance.
const MAX_RESOURCES: usize = 256;
/// Units of fuel a call may use before it yields to other tasks and can be cancelled.
const FUEL_PER_YIELD: u64 = 1_000_000;
const EXPORT: &str = "call";

/// Whether the file starts with the header of a component, not of a core module.
pub(crate) async fn is_component(path: &Path) -> bool {
    let mut header = [0; 8];
    let read = async {
        tokio::fs::File::open(path)
            .await?
            .read_exact(&mut header)
            .await
    };
    path.is_file() && read.await.is_ok() && header == *b"\0asm\x0d\0\x01\0"
}

struct Guest {
    wasi: WasiCtx,
    table: ResourceTable,
    limits: StoreLimits,
    web: Web,
    hosts: Vec<String>,
}

impl WasiView for Guest {
    fn ctx(&mut self) -> WasiCtxView<'_> {
        WasiCtxView {
            ctx: &mut self.wasi,
            table: &mut self.table,
        }
    }
}

/// The wall clock of a plugin without the `clock` power: always the Unix epoch.
struct StoppedClock;

impl HostWallClock for StoppedClock {
    fn resolution(&self) -> Duration {
        Duration::from_secs(1)
    }

    fn now(&self) -> Duration {
        Duration::ZERO
    }
}

/// Compiles components. It costs nothing until the first one is loaded.
pub(crate) struct ComponentRuntime {
    linker: OnceLock<Result<Linker<Guest>, ToolError>>,
    cache: Option<PathBuf>,
    limits: WasmLimits,
}

fn bad(error: wasmtime::Error) -> ToolError {
    ToolError::bad_guest(brief(&error))
}

fn linker() -> wasmtime::Result<Linker<Guest>> {
    let mut config = Config::new();
    config.consume_fuel(true);
    // An unoptimised build of the optimising compiler needs many minutes for an interpreter.
    if cfg!(all(debug_assertions, target_arch = "x86_64")) {
        config.strategy(Strategy::Winch);
    }
    let mut linker = Linker::new(&Engine::new(&config)?);
    wasmtime_wasi::p2::add_to_linker_async(&mut linker)?;
    linker.root().func_wrap_async(
        "fetch",
        |store: StoreContextMut<'_, Guest>, (url,): (String,)| {
            let (web, hosts) = (store.data().web.clone(), store.data().hosts.clone());
            Box::new(async move {
                let page = web.get(&url, Some(&hosts)).await;
                Ok((page
                    .map(|page| page.body)
                    .map_err(|error| error.to_string()),))
            })
        },
    )?;
    Ok(linker)
}

impl ComponentRuntime {
    pub(crate) fn new(config: &HostConfig) -> Self {
        Self {
            linker: OnceLock::new(),
            cache: config.data_dir.as_ref().map(|dir| dir.join("compiled")),
            limits: config.wasm.clone(),
        }
    }

    pub(crate) async fn load(
        self: Arc<Self>,
        path: PathBuf,
        powers: Powers,
        web: Web,
    ) -> Result<ComponentPlugin, ToolError> {
        let load = move || {
            let linker = self
                .linker
                .get_or_init(|| linker().map_err(bad))
                .as_ref()
                .map_err(Clone::clone)?;
            let component = self
                .compiled(linker.engine(), &read_module(&path, MAX_FILE_BYTES)?)
                .map_err(bad)?;
            if component.get_export_index(None, EXPORT).is_none() {
                return Err(ToolError::bad_guest(
                    "it exports no function `call`; plugins/examples/wit has the interface",
                ));
            }
            let linked = linker.instantiate_pre(&component).map_err(bad)?;
            Ok(ComponentPlugin {
                linked,
                powers,
                web,
                limits: self.limits.clone(),
                warm: Mutex::default(),
            })
        };
        tokio::task::spawn_blocking(load)
            .await
            .map_err(|_| ToolError::failed("the WebAssembly compiler failed"))?
    }

    #[allow(unsafe_code, reason = "machine code is loaded from the cache")]
    fn compiled(&self, engine: &Engine, bytes: &[u8]) -> wasmtime::Result<Component> {
        let Some(folder) = &self.cache else {
            return Component::from_binary(engine, bytes);
        };
        let path = folder.join(hex::encode(Sha256::digest(bytes)));
        // SAFETY: only this function writes there, whole files at once, inside the node's private data directory.
        // Wasmtime refuses a file of another version or configuration.
        if let Ok(cached) = unsafe { Component::deserialize_file(engine, &path) } {
            return Ok(cached);
        }
        let component = Component::from_binary(engine, bytes)?;
        std::fs::create_dir_all(folder)?;
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        file.write_all(&component.serialize()?)?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        Ok(component)
    }
}

pub(crate) struct ComponentPlugin {
    linked: InstancePre<Guest>,
    powers: Powers,
    web: Web,
    limits: WasmLimits,
    warm: Mutex<Option<Instance>>,
}

struct Instance {
    caller: Caller,
    store: Store<Guest>,
    call: TypedFunc<(String, String), (Result<String, String>,)>,
    stderr: MemoryOutputPipe,
}

impl ComponentPlugin {
    async fn instantiate(&self, caller: &Caller) -> wasmtime::Result<Instance> {
        let (powers, stderr) = (&self.powers, MemoryOutputPipe::new(MAX_STDERR_BYTES));
        let mut wasi = WasiCtx::builder();
        wasi.stderr(stderr.clone())
            .allow_tcp(false)
            .allow_udp(false)
            .allow_ip_name_lookup(false);
        for (folders, access) in [
            (&powers.read, FsPerms::ReadOnly),
            (&powers.write, FsPerms::ReadWrite),
        ] {
            for folder in folders {
                wasi.preopened_dir(folder, folder.to_string_lossy(), access)?;
            }
        }
        for (name, value) in &powers.secrets {
            wasi.env(name, value);
        }
        if !powers.clock {
            wasi.wall_clock(StoppedClock);
        }
        let limits = StoreLimitsBuilder::new()
            .memory_size(MAX_MEMORY_BYTES)
            .memories(2)
            .tables(16)
            .table_elements(100_000)
            .instances(100)
            .build();
        let mut table = ResourceTable::new();
        table.set_max_capacity(MAX_RESOURCES);
        let mut store = Store::new(
            self.linked.engine(),
            Guest {
                wasi: wasi.build(),
                table,
                limits,
                web: self.web.clone(),
                hosts: powers.hosts.clone(),
            },
        );
        store.limiter(|guest| &mut guest.limits);
        store.set_fuel(self.limits.fuel)?;
        store.fuel_async_yield_interval(Some(FUEL_PER_YIELD))?;
        let call = self
            .linked
            .instantiate_async(&mut store)
            .await?
            .get_typed_func(&mut store, EXPORT)?;
        Ok(Instance {
            caller: caller.clone(),
            store,
            call,
            stderr,
        })
    }
}

#[dyn_async]
impl Runner for ComponentPlugin {
    async fn run(
        &self,
        caller: &Caller,
        tool: &str,
        parameters: &Value,
    ) -> Result<Vec<u8>, ToolError> {
        let mut warm = self.warm.lock().await;
        // An instance can keep what it was given, so it serves one twin and one of its callers.
        let serves = |instance: &Instance| {
            instance.caller.twin_id == caller.twin_id
                && instance.caller.provenance.caller == caller.provenance.caller
        };
        let mut instance = match warm.take().filter(serves) {
            Some(instance) => instance,
            None => self.instantiate(caller).await.map_err(bad)?,
        };
        instance.store.set_fuel(self.limits.fuel).map_err(bad)?;
        let called = instance
            .call
            .call_async(
                &mut instance.store,
                (tool.to_owned(), parameters.to_string()),
            )
            .await;
        let stderr = instance.stderr.contents();
        let (result,) = called.map_err(|error| match error.downcast_ref() {
            Some(wasmtime::Trap::OutOfFuel) => ToolError::OutOfFuel {
                fuel: self.limits.fuel,
            },
            // Python and JavaScript trap on an exception, and give the reason on standard error alone.
            _ => ToolError::Trap {
                reason: format!(
                    "{} {}",
                    error.root_cause(),
                    excerpt(&stderr[stderr.len().saturating_sub(SHOWN_STDERR_BYTES)..])
                ),
            },
        })?;
        if stderr.len() < MAX_STDERR_BYTES / 2 {
            *warm = Some(instance);
        }
        let result = result.map_err(|reason| ToolError::failed(excerpt(reason.as_bytes())))?;
        if result.len() > self.limits.max_result_bytes {
            return Err(ToolError::ResponseTooLarge {
                max_bytes: self.limits.max_result_bytes as u64,
            });
        }
        Ok(result.into_bytes())
    }
}
