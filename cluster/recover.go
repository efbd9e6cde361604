package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/textfile"
)

// recoverPeers replaces the raft configuration after a majority of the members is permanently lost. The new one is in
// raft/peers.json, a list of {"id", "address", "non_voter"} that an operator writes identically on all surviving
// members while they are down. The file is read once and then renamed. The whole log counts as committed afterwards,
// whether it was or not.
func (n *Node) recoverPeers(snapshots raft.SnapshotStore, logger hclog.Logger) error {
	path := n.dir.path("raft", "peers.json")
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	configuration, err := raft.ReadConfigJSON(path)
	if err != nil {
		if text, unread := os.ReadFile(path); unread == nil {
			err = cmp.Or(textfile.CheckJSON(string(text)), textfile.LocateJSON(string(text), err))
		}
		return fmt.Errorf("%s: %w", path, err)
	}
	m := n.member
	m.log.Warn("recovering the cluster: its members are now those of the file", "file", path,
		"members", fmt.Sprint(configuration.Servers))
	before, err := n.store.LastIndex()
	if err != nil {
		return err
	}
	if _, err := n.loadRecord(n.store, snapshots, 0); err != nil { // reports damage on which raft would panic
		return err
	}
	replayed := newRecord(state.State{})
	var halted error
	_, trans := raft.NewInmemTransport("")
	machine := &fsm{record: replayed, halt: func(err error) { halted = err }}
	err = raft.RecoverCluster(n.raftConfig(logger), machine, n.store, n.store, snapshots, trans, configuration)
	if err = errors.Join(halted, err); err != nil {
		return fmt.Errorf("recover by %s: %w", path, err)
	}
	m.log.Warn("recovered", "entries", before, "index", replayed.State().Index, "cluster", replayed.State().ClusterID)
	if err := platform.Rename(path, n.dir.path("raft", "peers.recovered.json")); err != nil {
		return n.dir.explainWriteError(err)
	}
	return nil
}
