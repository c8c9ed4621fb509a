//! The hub's Kubernetes API: the only place that talks to it.

use std::{collections::BTreeMap, error::Error, path::PathBuf, time::Duration};

use kube::{
    Api, Client, Config,
    api::{
        ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams,
        Preconditions,
    },
    config::{ExecInteractiveMode, KubeConfigOptions, Kubeconfig},
};
use pagi_bridge::{Fault, FaultKind};
use pagi_policy::{Egress, check_address, check_url};
use serde_json::{Value, json};

use crate::{
    cluster::{Cluster, Placement},
    work::{self, MANAGED_BY, PAGI, Work},
};

/// How long one request may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Objects in one answer.
const PAGE: u32 = 100;
/// Most answers for one list.
const MAX_PAGES: u32 = 50;
/// Requests at a time.
pub const PARALLEL: usize = 8;

const GIVE_KUBECONFIG: &str =
    "name the hub's kubeconfig: pagi plugin install ocm --set kubeconfig=/PATH/TO/FILE";
const GIVE_CONTEXT: &str = "name a context from `kubectl config get-contexts`, or its file with --set kubeconfig=/PATH/TO/FILE";

/// How the hub is found.
#[derive(Clone, Debug)]
pub struct Access {
    /// A kubeconfig. Without one: `$KUBECONFIG`, `~/.kube/config`, then the pod's service account.
    pub kubeconfig: Option<PathBuf>,
    /// A context of it, in place of the current one.
    pub context: Option<String>,
    /// Where the bridge may connect to.
    pub egress: Egress,
}

impl Access {
    async fn config(&self) -> Result<Config, Fault> {
        let options = KubeConfigOptions {
            context: self.context.clone(),
            ..KubeConfigOptions::default()
        };
        let file = match &self.kubeconfig {
            Some(path) => Kubeconfig::read_from(path),
            None => Kubeconfig::read(),
        };
        let config = match file {
            Ok(file) => Config::from_custom_kubeconfig(file, &options).await,
            Err(error) => Err(error),
        };
        config.or_else(|error| {
            let unnamed = self.kubeconfig.is_none() && self.context.is_none();
            let in_cluster = unnamed.then(Config::incluster).and_then(Result::ok);
            // A parser's further lines quote the file, which holds secrets.
            let cause = error.to_string();
            let cause = cause.lines().next().unwrap_or_default();
            let cause = format!("no hub is known: {cause}");
            let next = match self.context {
                Some(_) => GIVE_CONTEXT,
                None => GIVE_KUBECONFIG,
            };
            in_cluster.ok_or_else(|| Fault::new(FaultKind::Invalid, cause, next))
        })
    }

    /// Whether the settings name a hub. Nothing is contacted, so one that is down passes.
    ///
    /// # Errors
    /// [`FaultKind::Invalid`] without a usable kubeconfig, [`FaultKind::Denied`] by the egress rules.
    pub async fn check(&self) -> Result<(), Fault> {
        let url = self.config().await?.cluster_url.to_string();
        check_url(&url, &self.egress).map_err(denied)
    }

    /// Whether the egress rules allow the hub's name and all its addresses.
    async fn allow(&self, url: &str, host: &str) -> Result<(), Fault> {
        check_url(url, &self.egress).map_err(denied)?;
        let found = tokio::net::lookup_host((host.trim_matches(['[', ']']), 0)).await;
        found
            .map_err(|error| unreachable(url, &error.to_string()))?
            .try_for_each(|address| check_address(address.ip(), &self.egress).map_err(denied))
    }

    /// Reads the kubeconfig as it is now. Nothing is sent to the hub yet.
    ///
    /// # Errors
    /// [`FaultKind::Invalid`] without a usable kubeconfig, [`FaultKind::Denied`] by the egress rules.
    pub async fn connect(&self) -> Result<Hub, Fault> {
        let mut config = self.config().await?;
        let url = config.cluster_url.to_string();
        let host = config.cluster_url.host().unwrap_or_default();
        self.allow(&url, host).await?;
        // The egress rules judge the address that is connected to, so there are no proxies.
        config.proxy_url = None;
        // The library's retries would hide the hub's answer behind our time limit.
        config.default_retry = false;
        if let Some(program) = &mut config.auth_info.exec {
            // Our standard input is the line to the node; a login program must not read it.
            program.interactive_mode = Some(ExecInteractiveMode::Never);
        }
        let unusable = |why: String| {
            let cause = format!("the kubeconfig cannot be used: {why:.400}");
            Fault::new(FaultKind::Invalid, cause, "try it with `kubectl version`")
        };
        // The library waits for a login program without yielding.
        let making = tokio::task::spawn_blocking(|| Client::try_from(config));
        match tokio::time::timeout(REQUEST_TIMEOUT, making).await {
            Ok(Ok(Ok(client))) => Ok(Hub { client, url }),
            Ok(Ok(Err(error))) => Err(unusable(root_cause(&error))),
            Ok(Err(_)) | Err(_) => Err(unusable("its login program gives no answer".into())),
        }
    }
}

/// One write of a work.
#[derive(Clone, Copy, Debug)]
pub struct Write<'a> {
    /// The cluster.
    pub cluster: &'a str,
    /// The work's name.
    pub name: &'a str,
    /// The work as it was last read, if there was one. The write fails if it has changed since.
    pub over: Option<&'a Work>,
}

/// A client of the hub. All errors are [`Fault`]s whose kind follows the hub's status code.
#[derive(Clone)]
pub struct Hub {
    client: Client,
    /// Its address.
    pub url: String,
}

fn resource(group: &str, kind: &str) -> ApiResource {
    let group = format!("{group}.open-cluster-management.io");
    ApiResource::from_gvk(&GroupVersionKind::gvk(&group, "v1", kind))
}

fn works() -> ApiResource {
    resource("work", "ManifestWork")
}

impl Hub {
    async fn ask<T>(&self, request: impl Future<Output = kube::Result<T>>) -> Result<T, Fault> {
        match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
            Ok(answer) => answer.map_err(|error| fault(&self.url, &error)),
            Err(_) => Err(unreachable(&self.url, "it took too long")),
        }
    }

    async fn list(
        &self,
        kind: &ApiResource,
        filter: ListParams,
        mut take: impl FnMut(DynamicObject),
    ) -> Result<(), Fault> {
        let api = Api::<DynamicObject>::all_with(self.client.clone(), kind);
        let mut filter = filter.limit(PAGE);
        for _ in 0..MAX_PAGES {
            let page = self.ask(api.list(&filter)).await?;
            page.items.into_iter().for_each(&mut take);
            filter.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if filter.continue_token.is_none() {
                return Ok(());
            }
        }
        let cause = format!("the hub has more than {} {}", PAGE * MAX_PAGES, kind.plural);
        Err(Fault::new(FaultKind::Failed, cause, "use a smaller hub"))
    }

    /// The clusters that are meant, by name.
    pub async fn clusters(&self, placement: Placement<'_>) -> Result<Vec<Cluster>, Fault> {
        let filter = ListParams::default();
        let filter = match placement {
            Placement::All => filter,
            Placement::Named(name) => filter.fields(&format!("metadata.name={name}")),
            Placement::Labelled(selector) => filter.labels(selector),
        };
        let mut found: Vec<Cluster> = Vec::new();
        let kind = resource("cluster", "ManagedCluster");
        self.list(&kind, filter, |one| found.push(one.into()))
            .await?;
        found.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(found)
    }

    /// The work of this name in each cluster that has one.
    pub async fn works(&self, name: &str) -> Result<BTreeMap<String, Work>, Fault> {
        let filter = ListParams::default().fields(&format!("metadata.name={name}"));
        let mut found = BTreeMap::new();
        self.list(&works(), filter, |one| {
            let cluster = one.metadata.namespace.clone().unwrap_or_default();
            found.insert(cluster, Work::from(one));
        })
        .await?;
        Ok(found)
    }

    /// Creates or replaces a work by server-side apply. With `dry_run` the hub only says whether it would.
    pub async fn apply(&self, write: Write<'_>, spec: Value, dry_run: bool) -> Result<(), Fault> {
        work::check(&spec).map_err(|unfit| {
            let next = "make the playbook smaller: `pagi playbook revert` takes lessons back";
            Fault::new(FaultKind::Invalid, unfit, next)
        })?;
        let kind = works();
        let mut work = json!({"apiVersion": kind.api_version, "kind": kind.kind, "spec": spec,
            "metadata": {"name": write.name, "namespace": write.cluster, "labels": {MANAGED_BY: PAGI}}});
        if let Some(version) = write.over.and_then(|over| over.version.as_ref()) {
            work["metadata"]["resourceVersion"] = json!(version);
        }
        // Without `force`, one edit by hand would block every later write.
        let mut how = PatchParams::apply(PAGI).force().validation_strict();
        how.dry_run = dry_run;
        let api = Api::<DynamicObject>::namespaced_with(self.client.clone(), write.cluster, &kind);
        let patch = Patch::Apply(work);
        self.ask(api.patch(write.name, &how, &patch)).await?;
        Ok(())
    }

    /// Deletes a work.
    pub async fn delete(&self, write: Write<'_>) -> Result<(), Fault> {
        let how = DeleteParams::default().preconditions(Preconditions {
            resource_version: write.over.and_then(|over| over.version.clone()),
            uid: None,
        });
        let client = self.client.clone();
        let api = Api::<DynamicObject>::namespaced_with(client, write.cluster, &works());
        self.ask(api.delete(write.name, &how)).await?;
        Ok(())
    }
}

fn root_cause(error: &kube::Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn Error), |error| (*error).source());
    let last = causes.last().map(ToString::to_string).unwrap_or_default();
    last.replace(char::is_control, " ")
}

fn denied(why: impl std::fmt::Display) -> Fault {
    let next = "see `[egress]` in the node's config.toml";
    Fault::new(FaultKind::Denied, why, next)
}

fn unreachable(url: &str, why: &str) -> Fault {
    Fault::new(
        FaultKind::Unreachable,
        format!("no answer from the hub at {url}: {why:.400}"),
        "check it with `kubectl version`, then try again",
    )
}

fn fault(url: &str, error: &kube::Error) -> Fault {
    let kube::Error::Api(status) = error else {
        return unreachable(url, &root_cause(error));
    };
    let (kind, next) = match status.code {
        400 | 413 | 422 => (FaultKind::Invalid, "correct that and try again"),
        // Not `Denied`: a token that ran out is no reason to end a rollout.
        401 => (FaultKind::Failed, "renew the login in the kubeconfig"),
        403 => (
            FaultKind::Denied,
            "give this account the rights in scripts/kubernetes/rbac.yaml",
        ),
        404 => (
            FaultKind::Invalid,
            "check that this is an OCM hub, and that the cluster has joined it",
        ),
        409 => (
            FaultKind::Conflict,
            "see the present state with `pagi tool call list_clusters`, then try again",
        ),
        _ => (FaultKind::Failed, "try again later"),
    };
    let message = status.message.replace(char::is_control, " ");
    let cause = format!("the hub answers {}: {message:.400}", status.code);
    Fault::new(kind, cause, next)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(folder: &tempfile::TempDir, server: Option<&str>, egress: Egress) -> Access {
        let path = folder.path().join("config");
        if let Some(server) = server {
            let config = json!({"current-context": "c",
                "contexts": [{"name": "c", "context": {"cluster": "c"}}],
                "clusters": [{"name": "c", "cluster": {"server": server}}]});
            std::fs::write(&path, config.to_string()).unwrap();
        }
        Access {
            kubeconfig: Some(path),
            context: None,
            egress,
        }
    }

    async fn refusal(server: Option<&str>, egress: Egress) -> Fault {
        let folder = tempfile::tempdir().unwrap();
        let access = access(&folder, server, egress);
        let fault = access.connect().await.err().unwrap();
        assert_eq!(access.check().await.unwrap_err(), fault);
        fault
    }

    #[tokio::test]
    async fn a_hub_that_is_down_passes_the_check_and_an_unknown_context_does_not() {
        let folder = tempfile::tempdir().unwrap();
        let mut down = access(&folder, Some("https://hub.invalid:6443"), Egress::default());
        assert_eq!(down.check().await, Ok(()));
        down.context = Some("nope".into());
        assert_eq!(down.check().await.unwrap_err().kind, FaultKind::Invalid);
    }

    #[tokio::test]
    async fn a_hub_needs_a_kubeconfig_and_an_address_that_the_rules_allow() {
        let missing = refusal(None, Egress::default()).await;
        assert_eq!(missing.kind, FaultKind::Invalid);
        let public = Egress {
            private_networks: false,
            ..Egress::default()
        };
        let private = refusal(Some("https://10.0.0.1:6443"), public).await;
        assert_eq!(private.kind, FaultKind::Denied);
    }
}
