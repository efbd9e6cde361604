package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"github.com/novaplan/novaplan/cluster/state"
)

// Restore replaces the record on all members with that of an archive. It must be called on the leader. Revocations are
// preserved, the archive's open operations are ended, and its stacks are held; see prepareRestored. The current
// leadership ends, and all later terms are above the archive's, so that hosts which know its epochs obey the next
// leader.
//
// Errors: ErrMode, state.LevelError, state.ErrCorrupt, state.ErrNewer, and those of Propose.
func (n *Node) Restore(ctx context.Context, r io.Reader) error {
	if err := n.Verify(ctx); err != nil {
		return err
	}
	file, err := createSpool(n.dir.path())
	if err != nil {
		return n.dir.explainWriteError(err)
	}
	defer file.Close()
	info, st, err := readArchive(r, file)
	if err != nil {
		return err
	}
	now := n.State()
	if now.Level > 0 && now.Mode != st.Mode {
		return fmt.Errorf("restore: %w: the archive is %s, this record %s", ErrMode, st.Mode, now.Mode)
	}
	if st, err = prepareRestored(st, &now); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	size, err := rewriteSpool(file, st)
	if err != nil {
		return n.dir.explainWriteError(err)
	}
	n.setLeadership(nil) // no controller may act on either record in the meantime
	n.opts.Logger.Warn("restoring", "cluster", info.ClusterID, "index", info.Index, "created", info.Created)
	meta := &raft.SnapshotMeta{Version: 1, Index: st.Index, Term: st.Term, Size: size}
	done := make(chan error, 1)
	go func() { done <- n.raft.Restore(meta, file, 0) }()
	select {
	case err = <-done:
	case <-n.raftStopped:
		err = ErrClosed
	}
	// The old epoch must end even if the restore failed, or an operation of the old record could finish one of the new.
	if raised := n.raiseTerm(st.Term); raised != nil {
		n.opts.Logger.Warn("raise the term", "above", st.Term, "error", raised)
		// The next leader raises the term.
		if n.TransferLeadership(context.WithoutCancel(ctx), "") != nil && n.checkLeader() == nil {
			n.stop(fmt.Errorf("%w: %w", ErrCannotLead, raised))
		}
	}
	if err != nil {
		return n.translateRaftError(fmt.Errorf("restore: %w", err))
	}
	return nil
}

// bootstrapFromArchive creates a cluster of this member alone from Membership.Restore. It runs before raft starts, and
// sets the term above the archive's.
func (n *Node) bootstrapFromArchive(snapshots raft.SnapshotStore) error {
	m := n.member
	if last, err := n.store.LastIndex(); err != nil || last > 0 {
		return err
	}
	file, err := os.Open(m.Restore)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	defer file.Close()
	spooled, err := createSpool(n.dir.path())
	if err != nil {
		return err
	}
	defer spooled.Close()
	info, st, err := readArchive(file, spooled)
	if err != nil {
		return fmt.Errorf("restore %s: %w", m.Restore, err)
	}
	if n.opts.Mode != "" && n.opts.Mode != st.Mode {
		return fmt.Errorf("restore %s: %w: %s, not %s", m.Restore, ErrMode, st.Mode, n.opts.Mode)
	}
	if info.Moved {
		st, err = prepareMoved(st)
	} else {
		st, err = prepareRestored(st, nil)
	}
	if err != nil {
		return fmt.Errorf("restore %s: %w", m.Restore, err)
	}
	if m.identity.Group == "" {
		if err := m.bindToGroup(uuid.NewString()); err != nil {
			return err
		}
	}
	if err := n.store.SetUint64([]byte(keyCurrentTerm), st.Term+1); err != nil {
		return err
	}
	if !info.Moved {
		m.log.Warn("revoke again the certificates and tokens that were revoked since the archive was saved",
			"file", m.Restore)
	}
	if st.Restoration != nil {
		m.log.Warn("every stack is held: run `novaplan takeover`, and apply each stack's current folder; " +
			"`novaplan status` lists what else is to do")
	}
	m.log.Warn("beginning with an archive", "file", m.Restore, "cluster", info.ClusterID, "index", info.Index,
		"created", info.Created)
	if _, err := rewriteSpool(spooled, st); err != nil {
		return err
	}
	return m.writeFirstSnapshot(snapshots, st, spooled)
}

// writeFirstSnapshot stores r as a raft snapshot whose configuration has only this member.
func (m *member) writeFirstSnapshot(snapshots raft.SnapshotStore, st state.State, r io.Reader) error {
	alone := raft.Configuration{
		Servers: []raft.Server{{ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.Network.Address())}},
	}
	_, trans := raft.NewInmemTransport("") // only used to encode peers for old snapshot formats
	sink, err := snapshots.Create(1, st.Index, st.Term, alone, 1, trans)
	if err != nil {
		return err
	}
	if _, err := io.Copy(sink, r); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	return m.updateIdentity(func(id *identity) { id.Begun = true })
}
