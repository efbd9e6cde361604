package connect

import (
	"cmp"
	"context"
	"fmt"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
)

// A session with a server is about the first stack that one of these names: the command line (-stack, or the prefix of
// an address), the folder, NOVAPLAN_STACK, the credential. With none, it is about the whole fleet.

// EnvStack names the stack outside a folder.
const EnvStack = "NOVAPLAN_STACK"

// SelectStack narrows a session to the stack that the command is about.
func (l Location) SelectStack(ctx context.Context, s *Session) error {
	chosen, err := l.chooseStack(ctx, s)
	if err != nil {
		return err
	}
	if own := s.Peer.Stack; own != "" && chosen.Name != own {
		return &wire.Error{
			Code: wire.CodeInvalid, Message: fmt.Sprintf(
				"your token or certificate is of stack %s, and this is about stack %s", own, chosen.Name),
		}
	}
	switch isTenant, err := s.isTenant(ctx, chosen); {
	case err != nil:
		return err
	case isTenant:
		s.Stack, s.Tenant = chosen.Name, chosen.Name
	case chosen.Name != "":
		s.Stack = s.Peer.HostStack
	}
	s.Client, l.cli.Selected, l.cli.Confined = s.ForStack(s.Stack), s.Stack, s.Peer.Stack != ""
	// Somebody who reaches into another stack by an address needs the prefix in the commands that messages suggest.
	if l.cli.AddressStack == "" || s.Peer.Stack != "" || l.isOwnStack(ctx, s.Tenant) {
		l.cli.SetTenant(s.Tenant)
	}
	return nil
}

// chooseStack returns the stack that the command is about. Its name is "" for the whole fleet.
func (l Location) chooseStack(ctx context.Context, s *Session) (specdir.Stack, error) {
	named := l.cli.NamedStack()
	switch {
	case l.stack.Name != "" && named != "" && named != l.stack.Name:
		return l.stack, &wire.Error{
			Code: wire.CodeInvalid, Message: fmt.Sprintf("this spec is of stack %s, not of %s", l.stack.Name, named),
			Detail: []string{"Run this in the folder of " + named + "."},
		}
	case l.stack.Name != "":
		return l.stack, nil
	case named != "":
		return specdir.Stack{Name: named, Hostless: true}, l.checkStackExists(ctx, s, named)
	case l.cli.AllStacks:
		return specdir.Stack{Name: s.Peer.Stack, Hostless: true}, nil
	}
	if specdir.HasSpec(l.Dir) {
		found := l.findStack(ctx)
		// A stray host block must not turn a tenant's command against the host stack's guests.
		found.Hostless = found.Hostless || s.Peer.HostStack != ""
		if found.Name != "" || s.Peer.HostStack+s.Peer.Stack == "" {
			return found, nil
		}
		if s.Peer.Stack == "" && l.cli.Getenv(EnvStack) == "" {
			return found, &wire.Error{
				Code: wire.CodeInvalid, Message: "mistakes in this folder hide which stack it is",
				Detail: []string{"`novaplan validate` shows them. Until they are mended, name it with -stack."},
			}
		}
	}
	name := cmp.Or(l.cli.Getenv(EnvStack), s.Peer.Stack)
	return specdir.Stack{Name: name, Hostless: true}, l.checkStackExists(ctx, s, name)
}

// findStack returns the stack of the location's folder.
func (l Location) findStack(ctx context.Context) specdir.Stack {
	return cmp.Or(l.Loader, new(specdir.Loader)).FindStack(ctx, l.cli, l.Dir)
}

// isOwnStack reports whether the command would be about a stack even if no address named it.
func (l Location) isOwnStack(ctx context.Context, name string) bool {
	switch {
	case l.cli.Stack != "" || l.stack.Name != "":
		return true
	case specdir.HasSpec(l.Dir):
		return l.findStack(ctx).Name == name
	}
	return l.cli.Getenv(EnvStack) == name
}

// IsOtherStack reports whether the command line names a stack, or all stacks, instead of that of the location's folder.
func (l Location) IsOtherStack(ctx context.Context) bool {
	named := l.cli.NamedStack()
	return l.Server != nil && (named == "" && l.cli.AllStacks || named != "" && l.findStack(ctx).Name != named)
}

// checkStackExists catches a misspelt name, which would otherwise look like an empty stack.
func (l Location) checkStackExists(ctx context.Context, s *Session, name string) error {
	if name == "" || s.Peer.Stack != "" || name == s.Peer.HostStack {
		return nil
	}
	all, err := s.Stacks(ctx)
	if IsNoLeader(err) {
		return nil // The command may get by with a stale read.
	} else if err != nil {
		return err
	}
	for _, known := range all.Stacks {
		if known.Name == name {
			return nil
		}
	}
	return &wire.Error{
		Code: wire.CodeNotFound, Message: fmt.Sprintf("fleet %s has no stack %s", s.Peer.Fleet, name),
		Detail: []string{"`novaplan stacks list` lists those that it has."},
	}
}

// isTenant reports whether a stack is another than the host stack.
func (s *Session) isTenant(ctx context.Context, stack specdir.Stack) (bool, error) {
	switch {
	case stack.Name == "" || !stack.Hostless || stack.Name == spec.DefaultStack:
		return false, nil
	case s.Peer.HostStack != "":
		return stack.Name != s.Peer.HostStack, nil
	}
	catalog, err := s.Catalog(ctx) // Only it names the host stack before the first tenant is applied.
	if err != nil || catalog.Spec == nil {
		return true, err
	}
	shared, err := api.DecodeSpec(catalog.Spec)
	return err == nil && shared.Stack != stack.Name, err
}

// checkLocalStack refuses -stack for a record in a folder, which has only one.
func (l Location) checkLocalStack() error {
	if l.cli == nil || l.cli.NamedStack() == "" || l.cli.NamedStack() == l.stack.Name {
		return nil
	}
	return &wire.Error{
		Code: wire.CodeInvalid, Message: "stack " + l.cli.NamedStack() + " can only be reached through a server",
		Detail: []string{"Name it with -addr or " + EnvAddr + ", and leave out -simulate."},
	}
}

// Qualify returns an address from the command line as the record has it.
func (s *Session) Qualify(address string) string {
	if a := spec.Address(address); a.Kind() != "host" {
		return string(a.In(s.Tenant))
	}
	return address
}

// Scope returns the kind of the session's scope, "fleet" or "stack", and its name.
func (s *Session) Scope() (kind, name string) {
	if s.Stack == "" {
		return "fleet", s.Peer.Fleet
	}
	return "stack", s.Stack
}

// WidenToFleet makes a session of the host stack one about the whole fleet. A tenant's stays as it is.
func (s *Session) WidenToFleet() {
	if s.Tenant == "" {
		s.Client, s.Stack = s.ForStack(""), ""
	}
}
