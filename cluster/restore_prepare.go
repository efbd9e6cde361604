package cluster

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// prepareRestored makes the record st of an archive safe to act on, given that its age is unknown; see state.Outdate.
// now is the record that it replaces, or nil.
//
// The hosts, revocations and recorded stops of now are carried over. If now belongs to another cluster, it does not
// show which hosts were added since the archive, so the result is Incomplete.
//
// The result holds every stack. An older archive is raised to the floor before any member has it.
func prepareRestored(st state.State, now *state.State) (state.State, error) {
	outdate := &state.Outdate{By: "restore", Incomplete: now == nil, Unread: desiredHosts(st),
		Hold: true, NewServers: now == nil,
		Why: "the record was restored from an archive that was saved while this was under way: " +
			state.OutcomeUnknown}
	commands := []state.Command{{Outdate: outdate}}
	level, term := max(st.Level, state.Floor), st.Term+1
	st.JoinTokens = state.Map[*state.JoinToken]{} // They may have been used since.
	if now != nil {
		if err := now.CheckFloor(); err != nil {
			return st, err
		}
		// These describe the servers that are running, whichever fleet the archive has.
		st.Authority, st.Enrolled = now.Authority, now.Enrolled
		st.JoinTokens, st.HostKeys = now.JoinTokens, now.HostKeys
		st.ConfigBlocks = now.ConfigBlocksOver(st)
		level, term = max(level, now.Level), max(term, now.Epoch)
		outdate.Incomplete = now.Incomplete || now.ClusterID != st.ClusterID
		outdate.Unread = append(outdate.Unread, desiredHosts(*now)...)
		for address := range now.Hosts.All() {
			outdate.Unread = append(outdate.Unread, spec.Address(address))
		}
		commands = append(commands, revocationsSince(st, *now)...)
		outdate.Stops, outdate.Lifted = stopsSince(st, *now)
		st = withTokenUse(st, *now)
		if now.ClusterID == st.ClusterID {
			// The user knows that this cluster has worked since the archive, so its epochs must not count as a
			// conflict.
			commands = append(commands, state.Command{TakeUp: &state.BeginEpoch{Epoch: now.Epoch}})
		}
	}
	return applyOffline(st, level, term, commands)
}

// prepareMoved is prepareRestored for an archive that Move wrote. The record was closed before it was saved, so no host
// is missing and open operations continue. The hosts are still read first, because their epochs reveal whether other
// servers have already started from this archive.
func prepareMoved(st state.State) (state.State, error) {
	return applyOffline(st, state.Floor, st.Term+1,
		[]state.Command{{Outdate: &state.Outdate{By: "move", Unread: desiredHosts(st), GoesOn: true,
			Why: "the record was moved"}}})
}

// applyOffline raises st to level and applies commands to it in the given term, without a log.
func applyOffline(st state.State, level uint32, term uint64, commands []state.Command) (state.State, error) {
	if st.Level < level {
		commands = slices.Insert(commands, 0, state.Command{RaiseLevel: &state.RaiseLevel{Level: level}})
	}
	at := st.Time
	for _, c := range commands {
		next, result := state.Apply(st, state.Entry{Index: st.Index + 1, Term: term, At: at, Command: c})
		if result.Refused != nil {
			return st, fmt.Errorf("take up an archive: %w", result.Refused)
		}
		st = next
	}
	return st, nil
}

// desiredHosts returns the hosts of the applied spec.
func desiredHosts(st state.State) []spec.Address {
	if st.Desired == nil {
		return nil
	}
	hosts := make([]spec.Address, 0, len(st.Desired.Spec.Hosts))
	for i := range st.Desired.Spec.Hosts {
		hosts = append(hosts, st.Desired.Spec.Hosts[i].Address)
	}
	return hosts
}

// revocationsSince returns the commands that repeat the revocations of now in the older record st. They include tokens
// that have been dead so long that now has dropped them.
func revocationsSince(st, now state.State) []state.Command {
	var commands []state.Command
	for _, c := range now.RevokedCertificates.All() {
		commands = append(commands, state.Command{RevokeCertificate: &state.RevokeCertificate{
			Serial: c.Serial, Name: c.Name, Role: c.Role, Expires: c.Expires, By: c.By}})
	}
	wentOn := descendsFrom(now, st)
	for id, token := range st.Tokens.All() {
		present, kept := now.Tokens.Get(id)
		forgotten := !kept && wentOn && (token.Person != "" || token.Created.Before(now.Time.Add(-state.KeepDead)))
		if token.Revoked.IsZero() && (forgotten || kept && !present.Revoked.IsZero()) {
			by := "restore"
			if kept {
				by = present.RevokedBy
			}
			commands = append(commands, state.Command{RevokeToken: &state.RevokeToken{ID: id, By: by}})
		}
		for _, key := range token.Keys {
			if still, _ := now.AccessKey(key.ID); still == nil && wentOn {
				revoke := &state.RevokeAccessKey{ID: key.ID, By: "restore"}
				commands = append(commands, state.Command{RevokeAccessKey: revoke})
			}
		}
	}
	return commands
}

// stopsSince returns the recorded stops of now by UUID, and the guests whose stops in the older record st have ended.
func stopsSince(st, now state.State) (stops map[string]state.RecordedStop, lifted []string) {
	stops = map[string]state.RecordedStop{}
	if now.Restoration != nil { // Some of these guests may still wait for a takeover.
		maps.Copy(stops, now.Restoration.Stops)
	}
	archived := map[string]bool{}
	for _, in := range st.RecordedStops() {
		archived[in.UUID] = true
	}
	wentOn := descendsFrom(now, st)
	note := func(in *state.Instance) {
		delete(stops, in.UUID)
		switch {
		case in.RecordedStop == nil && archived[in.UUID] && wentOn:
			lifted = append(lifted, in.UUID)
		case in.RecordedStop != nil && !(archived[in.UUID] && now.HasArchivedStop(in)):
			stops[in.UUID] = *in.RecordedStop
		}
	}
	for _, in := range now.Instances.All() {
		note(in)
	}
	for _, s := range now.Shelved.All() {
		note(&s.Instance)
	}
	if len(stops) == 0 {
		return nil, lifted
	}
	return stops, lifted
}

// descendsFrom reports whether now is a later version of the archived record st. It is not if it belongs to another
// cluster or was restored from an older archive, in which case st's last event is missing or different in now. If the
// history of now does not reach back that far, descent is assumed.
func descendsFrom(now, st state.State) bool {
	if now.ClusterID != st.ClusterID || now.LastEvent < st.LastEvent {
		return false
	}
	was, _ := st.Event(st.LastEvent)
	is, ok := now.Event(st.LastEvent)
	if !ok {
		return true
	}
	return was != nil && is.Index == was.Index && is.At.Equal(was.At) && is.Message == was.Message
}

// rewriteSpool replaces the content of file with a snapshot of st, rewinds the file and returns its size.
func rewriteSpool(file *os.File, st state.State) (int64, error) {
	if err := file.Truncate(0); err != nil {
		return 0, err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}
	if err := state.Snapshot(st, file); err != nil {
		return 0, err
	}
	size, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0, err
	}
	_, err = file.Seek(0, io.SeekStart)
	return size, err
}
