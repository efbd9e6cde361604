package cloud

import (
	"context"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Restore brings a deleted server back while its disks are in the trash; see state.State.RestorePut.
func (v *View) Restore(ctx context.Context, id string) error {
	return v.Edit(ctx, func() ([]state.Put, error) {
		trash, ok := v.State.Trash.Get(id)
		if !ok || !v.Reaches(trash.Instance) || trash.Was == nil {
			s, err := v.Server(id)
			if err != nil {
				return nil, err
			}
			return nil, wrongState(s, "restore", "vm_state", s.VMState())
		}
		if err := v.RequireAPIOwner(trash.Instance, spec.Source{}); err != nil {
			return nil, err
		}
		puts, refused := v.State.RestorePuts(id)
		if refused != nil {
			return nil, Errorf(Conflict, "%s", Sentences(refused.Message)).Because(WrongState)
		}
		return puts, nil
	})
}

// DeletedServer returns a server whose disks are in the trash, without a status, or nil.
func (v *View) DeletedServer(id string) *Server {
	trash, ok := v.State.Trash.Get(id)
	if !ok || !v.Reaches(trash.Instance) || trash.Was == nil {
		return nil
	}
	return &Server{ID: id, Address: trash.Instance, Object: trash.Object, Have: trash.Was}
}
