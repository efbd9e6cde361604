package spec

import (
	"errors"
	"fmt"
)

// CheckToStack returns an error if the block can't give what it removes to the stack that it names.
func (r *Removed) CheckToStack() error {
	switch {
	case r.ToStack == "":
		return nil
	case r.Destroy:
		return errors.New("to_stack keeps a guest, and destroy = true ends it: remove one of them")
	case r.From.Kind() != "instance":
		return fmt.Errorf("to_stack is for adopted instances, and %s is none: name an instance in from", r.From)
	}
	return CheckTenantName(r.ToStack)
}
