//! What DNS may tell, by its role.

use std::{net::IpAddr, sync::Arc};

use arcstr::ArcStr;

use super::{Access, Resource};
use crate::dns::{Directory, Instance, Node};

/// A directory without the services and nodes that the role of DNS may not read.
#[derive(Debug)]
pub struct Permitted<D> {
    pub directory: D,
    pub access: Access,
}

impl<D> Permitted<D> {
    fn readable(&self, resource: Resource, mut names: Vec<ArcStr>) -> Vec<ArcStr> {
        let caller = self.access.dns();
        names.retain(|name| caller.reads(resource, name));
        names
    }
}

impl<D: Directory> Directory for Permitted<D> {
    fn is_ready(&self) -> bool {
        self.directory.is_ready()
    }

    fn service(&self, name: &str) -> Vec<Instance> {
        let caller = self.access.dns();
        if !caller.reads(Resource::Services, name) {
            return Vec::new();
        }
        let mut instances = self.directory.service(name);
        instances.retain(|instance| caller.reads(Resource::Nodes, &instance.node.name));
        instances
    }

    fn node(&self, name: &str) -> Option<Arc<Node>> {
        self.directory.node(name).filter(|_| self.access.dns().reads(Resource::Nodes, name))
    }

    fn nodes_at(&self, address: IpAddr) -> Vec<ArcStr> {
        self.readable(Resource::Nodes, self.directory.nodes_at(address))
    }

    fn services_at(&self, address: IpAddr) -> Vec<ArcStr> {
        self.readable(Resource::Services, self.directory.services_at(address))
    }
}
