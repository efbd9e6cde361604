package cluster

import (
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// outdated returns the record of an archive as it may be acted on, in place of the present one; nil: there is none.
// Nobody knows how long ago it was saved: see state.Outdate. What the present record knows better is not taken back:
// hosts that may hold guests of it, and who is not let in any more. Of another cluster's it can't be said which hosts
// the archive's has got since.
func outdated(st state.State, now *state.State) (state.State, error) {
	if now != nil && st.Level < state.LevelServed && now.Level < state.LevelServed {
		return st, fmt.Errorf("%w: the record is at level %d, and a restore is safe from level %d on",
			ErrLevel, now.Level, state.LevelServed)
	}
	outdate := &state.Outdate{By: "restore", Incomplete: now == nil, Unread: hostsWanted(st),
		Why: "the record was restored from an archive that was saved while this was under way: " +
			"see what became of it with `novaplan takeover`"}
	commands := []state.Command{{Outdate: outdate}}
	level, term := max(st.Level, state.LevelServed), st.Term+1
	if now != nil {
		level, term = max(level, now.Level), max(term, now.WorkedIn())
		outdate.Incomplete = now.Incomplete || now.ClusterID != st.ClusterID
		outdate.Unread = append(outdate.Unread, hostsWanted(*now)...)
		for address := range now.Hosts.All() {
			outdate.Unread = append(outdate.Unread, spec.Address(address))
		}
		commands = append(commands, revokedSince(st, *now)...)
		st = withTokenUse(st, *now)
		if now.ClusterID == st.ClusterID && level >= state.LevelEpochs {
			// that is no news to who restores
			commands = append(commands, state.Command{TakeUp: &state.TakeUp{Epoch: now.WorkedIn()}})
		}
	}
	return takeUp(st, level, term, commands)
}

// movedHere returns the record of an archive of a move as it may be acted on. The record was closed before it was
// saved, so no host is missing from it, and what was under way goes on. An archive that servers have begun with before
// is an old copy: the hosts, which are looked at first, know their epoch.
func movedHere(st state.State) (state.State, error) {
	return takeUp(st, state.LevelEpochs, st.Term+1,
		[]state.Command{{Outdate: &state.Outdate{By: "move", Unread: hostsWanted(st), GoesOn: true,
			Why: "the record was moved"}}})
}

// takeUp changes the record of an archive in a term, after it was raised to a level.
func takeUp(st state.State, level uint32, term uint64, commands []state.Command) (state.State, error) {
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

// hostsWanted are the hosts of the spec in force.
func hostsWanted(st state.State) []spec.Address {
	if st.Desired == nil {
		return nil
	}
	hosts := make([]spec.Address, 0, len(st.Desired.Spec.Hosts))
	for i := range st.Desired.Spec.Hosts {
		hosts = append(hosts, st.Desired.Spec.Hosts[i].Address)
	}
	return hosts
}

// revokedSince keeps out of an old record whom the present one keeps out: certificates and tokens that are revoked, and
// tokens that it has forgotten because they have been for long.
func revokedSince(st, now state.State) []state.Command {
	var commands []state.Command
	for _, c := range now.RevokedCertificates.All() {
		commands = append(commands, state.Command{RevokeCertificate: &state.RevokeCertificate{
			Serial: c.Serial, Name: c.Name, Role: c.Role, Expires: c.Expires, By: c.By}})
	}
	wentOn := continues(now, st)
	for id, token := range st.Tokens.All() {
		present, kept := now.Tokens.Get(id)
		forgotten := !kept && wentOn && token.Created.Before(now.Time.Add(-state.KeepDead))
		if token.Revoked.IsZero() && (forgotten || kept && !present.Revoked.IsZero()) {
			by := "restore"
			if kept {
				by = present.RevokedBy
			}
			commands = append(commands, state.Command{RevokeToken: &state.RevokeToken{ID: id, By: by}})
		}
	}
	return commands
}

// continues reports whether the present record went on from the one of an archive. It did not when it is another
// cluster's, or was itself restored from an older archive: the last event of this one is missing in it then, or
// another. Where its history doesn't go back so far, it has had the time to go on.
func continues(now, st state.State) bool {
	if now.ClusterID != st.ClusterID || now.LastEvent < st.LastEvent {
		return false
	}
	if st.LastEvent < now.OldestEvent() {
		return true
	}
	was, _ := st.Event(st.LastEvent)
	is, ok := now.Event(st.LastEvent)
	return ok && was != nil && is.Index == was.Index && is.At.Equal(was.At) && is.Message == was.Message
}

// respool replaces what a spooled archive holds by a record, and returns how long it is.
func respool(file *os.File, st state.State) (int64, error) {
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
