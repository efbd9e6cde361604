package api

import (
	"fmt"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// parsePlanOptions validates the addresses and asks in o and converts it for the planner.
func parsePlanOptions(o wire.Options) (plan.Options, error) {
	opts := plan.Options{
		AllowPartial: o.AllowPartial, Destroy: o.Destroy, EditsOnly: o.EditsOnly, LeaveHalted: o.LeaveHalted,
	}
	opts.EmptyFor = o.EmptyFor
	if r := o.RestoreAll; r != nil {
		opts.RestoreAll = &plan.RestoreAll{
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
	if slices.Contains(o.Fresh, string(plan.FreshAll)) {
		opts.Fresh = []spec.Address{plan.FreshAll}
	} else {
		opts.Fresh, err = parseAddresses(o.Fresh)
		if err != nil {
			return opts, err
		}
	}
	for _, ask := range o.Asks {
		if !slices.Contains(plan.AskActions, plan.AskAction(ask.Action)) {
			return opts, &wire.Error{
				Code: wire.CodeInvalid, Message: fmt.Sprintf("%q can't be asked of an instance: the actions are %q",
					ask.Action, plan.AskActions),
			}
		}
		a, err := parseAddresses([]string{ask.Instance})
		if err != nil {
			return opts, err
		}
		if err := checkAskFields(ask); err != nil {
			return opts, err
		}
		if ask.Action == string(plan.AskRestore) && ask.Name == wire.LatestBackup {
			ask.Name = ""
		}
		opts.Asks = append(opts.Asks, plan.Ask{Action: plan.AskAction(ask.Action), Instance: a[0],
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
		of    []plan.AskAction
	}{
		{"hard", ask.Hard, []plan.AskAction{plan.AskReboot, plan.AskStop}},
		{"record", ask.Record, []plan.AskAction{plan.AskStop}},
		{"reason", ask.Reason != "", []plan.AskAction{plan.AskStop, plan.AskHoldBackup}},
		{"despite_lock", ask.DespiteLock, []plan.AskAction{plan.AskStop}},
		{"all_disks", ask.AllDisks, []plan.AskAction{plan.AskSnapshot}},
		{"cold", ask.Cold, []plan.AskAction{plan.AskMigrate}},
		{"host", ask.Host != "" && ask.From == "", []plan.AskAction{plan.AskMigrate, plan.AskScanBackups, plan.AskMoveSnapshot}},
		{"name", ask.Name != "", []plan.AskAction{
			plan.AskSnapshot, plan.AskRevert, plan.AskRestore, plan.AskScanBackups,
		}},
		{"replica", ask.Replica, []plan.AskAction{plan.AskRestore}},
		{"disk", ask.Disk != "", []plan.AskAction{plan.AskSnapshot, plan.AskRestore}},
		{"from", ask.From != "", []plan.AskAction{plan.AskRestore}},
		{"snapshot", ask.Snapshot != "", []plan.AskAction{plan.AskRestore}},
	} {
		if field.given && !slices.Contains(field.of, plan.AskAction(ask.Action)) {
			return &wire.Error{
				Code: wire.CodeInvalid, Message: fmt.Sprintf("%s of %s: `%s` is of %q only",
					ask.Action, ask.Instance, field.name, field.of),
			}
		}
	}
	if ask.Action == string(plan.AskStop) && !ask.Record && (ask.Hard || ask.Reason != "" || ask.DespiteLock) {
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
