// SPDX-License-Identifier: Apache-2.0

package clusterhook

import "sync"

// Directory connects the transport of a node to its gossip, which then takes the place of a port mapper.
// cluster.Start reads it as a node-local value.
type Directory struct {
	// Port is the fixed port that the node announces for connections; 0 if it has none.
	Port uint16
	// Seeds returns the addresses at which the gossip of a node may listen. It may be nil.
	Seeds func(node string) []string

	mu     sync.Mutex
	lookup func(node string) (Entry, bool)
	found  func(addresses []string)
}

// Entry is what gossip knows about the address of a node.
type Entry struct {
	IP   string // "" if gossip does not hear the node, which may have moved
	Port uint16 // 0 if the node has no fixed port
}

// Attach is called by package cluster.
func (d *Directory) Attach(lookup func(node string) (Entry, bool), found func(addresses []string)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lookup = lookup
	d.found = found
}

// Introduce makes gossip look for a node. Package db calls it for its members. d may be nil.
func (d *Directory) Introduce(node string) {
	if d == nil || d.Seeds == nil {
		return
	}
	d.mu.Lock()
	found := d.found
	d.mu.Unlock()
	if found != nil {
		found(d.Seeds(node))
	}
}

// Lookup returns the entry of a node, or false if gossip has none.
func (d *Directory) Lookup(node string) (Entry, bool) {
	d.mu.Lock()
	lookup := d.lookup
	d.mu.Unlock()
	if lookup == nil {
		return Entry{}, false
	}
	return lookup(node)
}
