package state

import (
	"slices"

	"github.com/novaplan/novaplan/spec"
)

// replace moves the disks to the trash that an operation took from its instance. The config drive is deleted by then.
func (t *transition) replace(op *Operation, built *Instance) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || built == nil {
		return
	}
	var old []Disk
	for _, d := range in.Disks {
		if d.Role != "config" && !slices.ContainsFunc(built.Disks, func(now Disk) bool { return now.Path == d.Path }) {
			old = append(old, d)
		}
	}
	t.throwAway(op, in, old)
}

// throwAway puts disks into the trash whose instance lives on without them.
func (t *transition) throwAway(op *Operation, in *Instance, disks []Disk) {
	if len(disks) == 0 {
		return
	}
	id := in.UUID + "-" + op.ID
	t.Trash = t.Trash.With(id, &Trash{
		ID: id, Instance: in.Address, UUID: in.UUID, Host: in.Host, Pool: in.Pool, Disks: disks,
		Operation: op.ID, At: t.Time, Expires: t.Time.Add(in.TrashRetention),
	})
}

// halfExchanged puts the disks into the trash that an operation has made on a host that died: nobody can delete them
// now, and the instance doesn't have them.
func (t *transition) halfExchanged(op *Operation) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || op.Build == nil || !op.did("disks") {
		return
	}
	if h := t.Desired.host(in.Host); h == nil || h.Mode != spec.ModeFenced {
		return
	}
	made := slices.DeleteFunc(slices.Clone(op.Build.Disks), func(d Disk) bool {
		return d.IsVolume() || slices.ContainsFunc(in.Disks, func(has Disk) bool { return has.Path == d.Path })
	})
	t.throwAway(op, in, made)
}

// leftOn puts the disks into the trash that a migration has left at its destination, or another operation where the
// instance is, on a host that died.
func (t *transition) leftOn(op *Operation, disks []Disk) {
	in, ok := t.Instances.Get(string(op.Instance))
	if !ok || len(disks) == 0 {
		return
	}
	there := *in
	switch op.Action {
	case Migrate:
		there.Host = op.To
	case Shelve: // its images have a pool of their own
		there.Pool = op.Pool
	}
	t.throwAway(op, &there, disks)
}
