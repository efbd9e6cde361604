package api

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// parsePlanOptions validates the addresses and asks in o and converts it for the planner.
func parsePlanOptions(o wire.Options) (planner.Options, error) {
	opts := planner.Options{
		AllowPartial: o.AllowPartial, Destroy: o.Destroy, EditsOnly: o.EditsOnly, LeaveHalted: o.LeaveHalted,
	}
	opts.EmptyFor = o.EmptyFor
	if r := o.RestoreAll; r != nil {
		opts.RestoreAll = &planner.RestoreAll{
			From: r.From, Host: spec.Address(r.Host), Of: r.Of, IgnoreLocked: r.IgnoreLocked,
			IgnoreUnread: r.IgnoreUnread,
		}
	}
	err := parseMaintenance(o, &opts)
	if err != nil {
		return opts, err
	}
	opts.Target, err = parseAddresses(o.Target)
	if err != nil {
		return opts, err
	}
	opts.Exclude, err = parseAddresses(o.Exclude)
	if err != nil {
		return opts, err
	}
	opts.Awaited, err = parseAddresses(o.Awaited)
	if err != nil {
		return opts, err
	}
	if slices.Contains(o.Fresh, string(planner.FreshAll)) {
		opts.Fresh = []spec.Address{planner.FreshAll}
	} else {
		opts.Fresh, err = parseAddresses(o.Fresh)
		if err != nil {
			return opts, err
		}
	}
	for _, ask := range o.Asks {
		if !slices.Contains(planner.AskActions, planner.AskAction(ask.Action)) {
			return opts, &wire.Error{
				Code: wire.CodeInvalid, Message: fmt.Sprintf("%q can't be asked of an instance: the actions are %q",
					ask.Action, planner.AskActions),
			}
		}
		a, err := parseAddresses([]string{ask.Instance})
		if err != nil {
			return opts, err
		}
		if err := checkAskFields(ask); err != nil {
			return opts, err
		}
		opts.Asks = append(opts.Asks, planner.Ask{Action: planner.AskAction(ask.Action), Instance: a[0],
			Name: ask.Name, Disk: ask.Disk, Hard: ask.Hard, Cold: ask.Cold, Host: spec.Address(ask.Host),
			From: ask.From, Snapshot: ask.Snapshot, AllDisks: ask.AllDisks, Record: ask.Record, Reason: ask.Reason,
			Replica: ask.Replica, DespiteLock: ask.DespiteLock})
	}
	return opts, nil
}

// checkAskFields rejects fields that have no effect on the action, because the caller must have meant something else.
func checkAskFields(ask wire.Ask) error {
	for _, field := range []struct {
		name  string
		given bool
		of    []planner.AskAction
	}{
		{"hard", ask.Hard, []planner.AskAction{planner.AskReboot, planner.AskStop}},
		{"record", ask.Record, []planner.AskAction{planner.AskStop}},
		{"reason", ask.Reason != "", []planner.AskAction{planner.AskStop}},
		{"despite_lock", ask.DespiteLock, []planner.AskAction{planner.AskStop}},
		{"all_disks", ask.AllDisks, []planner.AskAction{planner.AskSnapshot}},
		{"cold", ask.Cold, []planner.AskAction{planner.AskMigrate}},
		{"host", ask.Host != "" && ask.From == "", []planner.AskAction{planner.AskMigrate, planner.AskScanBackups}},
		{"name", ask.Name != "", []planner.AskAction{
			planner.AskSnapshot, planner.AskRevert, planner.AskRestore, planner.AskScanBackups,
		}},
		{"replica", ask.Replica, []planner.AskAction{planner.AskRestore}},
		{"disk", ask.Disk != "", []planner.AskAction{planner.AskRestore}},
		{"from", ask.From != "", []planner.AskAction{planner.AskRestore}},
		{"snapshot", ask.Snapshot != "", []planner.AskAction{planner.AskRestore}},
	} {
		if field.given && !slices.Contains(field.of, planner.AskAction(ask.Action)) {
			return &wire.Error{
				Code: wire.CodeInvalid, Message: fmt.Sprintf("%s of %s: `%s` is of %q only",
					ask.Action, ask.Instance, field.name, field.of),
			}
		}
	}
	if ask.Action == string(planner.AskStop) && !ask.Record && (ask.Hard || ask.Reason != "" || ask.DespiteLock) {
		return &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf(
			"stop of %s: `despite_lock`, `hard` and `reason` need `record`", ask.Instance)}
	}
	isOfInstance := spec.Address(ask.Instance).Kind() == "instance"
	if ask.Replica && (ask.Name+ask.Disk+ask.From+ask.Snapshot != "" || !isOfInstance) {
		return &wire.Error{Code: wire.CodeInvalid, Message: fmt.Sprintf(
			"restore of %s: `replica` is of a whole instance, and goes with no backup, snapshot or disk", ask.Instance)}
	}
	if err := state.CheckStopReason(ask.Reason); err != nil {
		return &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
	}
	return nil
}

// parseAddresses parses the addresses in a request. Its error has the code wire.CodeInvalid.
func parseAddresses(written []string) ([]spec.Address, error) {
	var out []spec.Address
	for _, s := range written {
		a, err := spec.ParseAddress(s)
		if err != nil {
			return nil, &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
		}
		out = append(out, a)
	}
	return out, nil
}
