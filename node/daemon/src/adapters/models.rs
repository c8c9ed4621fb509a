//! The node's models as other nodes and the control API see them.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use pagi_api::{
    ApiError,
    models::{ModelOffer, ModelTrial, ModelsView, NodeModels, OfferAnswer, ServerModel},
};
use pagi_cli::{
    CliError,
    config::{self, Config},
};
use pagi_inference::ChatModel;
use pagi_lending::{Borrower, Lender, Lent, Link, LocalModels};
use pagi_macros::dyn_async;
use pagi_messages::{Did, Request};
use pagi_model::Files;
use pagi_swarm::Swarm;
use pagi_twin::{Engine, Mind};
use tokio::sync::watch;

use super::offer::{self, Offer};

/// Maximum number of connected nodes asked which models they offer.
const PEERS_ASKED: usize = 64;
/// Estimated bytes per token, for counting lent usage.
const BYTES_PER_TOKEN: usize = 4;

/// Joins the mind's models, lending and the network.
pub struct ModelRoom {
    mind: Mind,
    link: Arc<SwarmLink>,
    data_dir: PathBuf,
    lenders: watch::Sender<Vec<Did>>,
    offer: Offer,
    pub(super) lender: Arc<Lender>,
}

impl ModelRoom {
    /// Sets the mind's engine and the lending rules from `config`.
    pub(super) fn open(
        me: &Did,
        mind: &Mind,
        swarm: &Swarm,
        data_dir: &Path,
        config: &Config,
    ) -> Result<Self, CliError> {
        let room = Self {
            mind: mind.clone(),
            link: Arc::new(SwarmLink(swarm.clone())),
            data_dir: data_dir.to_owned(),
            lenders: watch::Sender::default(),
            offer: Offer::new(Files::of(data_dir)),
            lender: Lender::new(me.clone(), Arc::new(OwnModels(mind.clone()))),
        };
        room.apply(config)?;
        Ok(room)
    }

    fn apply(&self, config: &Config) -> Result<(), CliError> {
        let (lenders, borrowers) = (config.lenders()?, config.borrowers()?);
        let engine = if lenders.is_empty() {
            config.engine(std::env::var("PAGI_LLM_API_KEY").ok())?
        } else {
            let (model, count) = (config.model(None), lenders.len());
            let borrower = Borrower::new(
                self.link.clone(),
                &model.model,
                lenders.clone(),
                model.timeout,
            );
            Engine::with(ChatModel::borrowed(&model, count, Arc::new(borrower)))
        };
        self.mind.set_engine(engine);
        self.lenders.send_replace(lenders);
        self.lender.lend_to(borrowers.into_iter().collect());
        Ok(())
    }

    fn own(&self) -> ModelsView {
        ModelsView {
            engine: self.mind.engine().to_string(),
            installed: self.mind.model_names(),
            lendable: self.mind.own_model().map(|model| model.name().to_owned()),
            lends_to: self.lender.borrowers().iter().map(Did::to_string).collect(),
            borrows_from: self.lenders.borrow().iter().map(Did::to_string).collect(),
            peers: Vec::new(),
        }
    }
}

#[dyn_async]
impl NodeModels for ModelRoom {
    async fn view(&self) -> Result<ModelsView, ApiError> {
        let nodes = self.link.connected().await;
        let ask = |node| pagi_lending::offer_of(&*self.link, node);
        let asked: Vec<_> = nodes.iter().take(PEERS_ASKED).map(ask).collect();
        let mut peers: Vec<_> = futures::future::join_all(asked)
            .await
            .into_iter()
            .flatten()
            .collect();
        peers.retain(|peer| peer.lends.is_some() || !peer.has.is_empty());
        Ok(ModelsView {
            peers,
            ..self.own()
        })
    }

    async fn reload(&self) -> Result<ModelsView, ApiError> {
        let applied = Config::load(&self.data_dir).and_then(|config| self.apply(&config));
        applied.map_err(|error| ApiError::invalid(format!("{}; {}", error.cause, error.next)))?;
        pagi_api::spawn(self.mind.clone().read_ahead());
        Ok(self.own())
    }

    async fn offer(&self) -> Result<ModelOffer, ApiError> {
        Ok(self.offer.view(self.mind.language_model().is_some()))
    }

    async fn answer_offer(&self, answer: OfferAnswer) -> Result<ModelOffer, ApiError> {
        if let Some(ServerModel { url, model, .. }) = &answer.server {
            let found = offer::server_models().await;
            if !found
                .iter()
                .any(|one| one.url == *url && one.model == *model)
            {
                return Err(ApiError::invalid(
                    "`server`: no server on this machine has that model now; `pagi model list` shows what there is",
                ));
            }
            let set = config::set_model(&self.data_dir, url, model, &[]);
            set.map_err(|error| ApiError::Internal(format!("{}; {}", error.cause, error.next)))?;
            self.reload().await?;
        }
        self.offer.close()?;
        if answer.download {
            self.offer.download(self.mind.clone().read_ahead());
        }
        self.offer().await
    }

    async fn server_models(&self) -> Result<Vec<ServerModel>, ApiError> {
        Ok(offer::server_models().await)
    }

    async fn trial(&self) -> Result<ModelTrial, ApiError> {
        let model = self.mind.language_model();
        let model =
            model.ok_or_else(|| ApiError::Conflict("no language model is in use".into()))?;
        model
            .trial()
            .await
            .map_err(|error| ApiError::Upstream(error.to_string()))
    }

    async fn file_range(&self, node: &str, cid: &str, offset: u64) -> Result<Vec<u8>, ApiError> {
        let node: Did = node
            .parse()
            .map_err(|error| ApiError::invalid(format!("`node`: {error}")))?;
        let range = pagi_lending::file_range(&*self.link, &node, cid, offset).await;
        range.map_err(ApiError::Upstream)
    }
}

struct SwarmLink(Swarm);

impl SwarmLink {
    async fn connected(&self) -> BTreeSet<Did> {
        let peers = self.0.peers().await.unwrap_or_default().into_iter();
        let members = peers.filter(|peer| peer.member && peer.admitted);
        members
            .filter_map(|peer| Did::from_peer_id(&peer.peer_id).ok())
            .collect()
    }
}

#[dyn_async]
impl Link for SwarmLink {
    async fn request(
        &self,
        node: &Did,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, String> {
        let peer = node.peer_id().map_err(|error| error.to_string())?;
        let reply = self
            .0
            .request(&peer, Request::Model.encode(&body), timeout)
            .await;
        reply.map_err(|error| error.to_string())
    }

    async fn is_connected(&self, node: &Did) -> bool {
        self.connected().await.contains(node)
    }
}

struct OwnModels(Mind);

#[dyn_async]
impl LocalModels for OwnModels {
    fn lendable(&self) -> Result<Lent, String> {
        let model = self
            .0
            .own_model()
            .ok_or("it has no language model of its own")?;
        Ok(Lent {
            name: model.name().to_owned(),
            model: model.completions(),
        })
    }

    fn is_stopped(&self) -> bool {
        self.0.stopped(None).is_some()
    }

    fn shared(&self) -> Vec<String> {
        let installed = self.0.models().files().installed().into_iter();
        installed
            .filter(|model| model.shared)
            .map(|model| model.name)
            .collect()
    }

    fn shared_file(&self, cid: &str) -> Option<PathBuf> {
        self.0.models().files().shared_file(cid)
    }

    async fn lent(&self, borrower: &Did, model: &str, bytes: usize) {
        let tokens = (bytes / BYTES_PER_TOKEN) as u64;
        if let Err(error) = self.0.record_loan(borrower, model, tokens).await {
            tracing::warn!(%error, "a lent answer was not logged");
        }
    }
}
