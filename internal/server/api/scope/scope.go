// Package scope limits a request to one stack. Begin at Select.
//
// A caller for the whole fleet may select a stack, which only shortens the answers. A credential of a stack is
// *confined* to it: the objects of others then look as if they didn't exist, and hosts lose all but their names, zones
// and modes.
package scope

import (
	"cmp"
	"fmt"
	"net/url"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/spec"
)

// Parameter is the query parameter that stands for wire.StackHeader.
const Parameter = "stack"

// Scope is the part of the fleet that a request is about. The zero value is the whole fleet.
type Scope struct {
	Selected bool   // it is one stack
	Tenant   string // of that stack; "" for the host stack
	Confined bool   // the caller may know of no other stack
}

// TakeName returns the stack that a request names in its URL or in the values of wire.StackHeader, or "". It removes
// Parameter from the query.
func TakeName(u *url.URL, names []string) (string, error) {
	if query, err := url.ParseQuery(u.RawQuery); query.Has(Parameter) {
		if err != nil {
			return "", &wire.Error{Code: wire.CodeInvalid, Message: "query: " + err.Error()}
		}
		names = append(query[Parameter], names...)
		query.Del(Parameter)
		u.RawQuery = query.Encode()
	}
	name := cmp.Or(names...)
	for _, other := range names {
		if other != "" && other != name {
			return "", &wire.Error{Code: wire.CodeInvalid, Message: "a request names one stack at most"}
		}
	}
	return name, nil
}

// Select returns the scope of a caller who names a stack, or none.
func Select(st state.State, caller auth.Caller, name string) (Scope, error) {
	if caller.IsConsoleOnly() {
		name = "" // The link was matched to the address as it is written. A prefix would make it another guest's.
	}
	own, host := Of(caller), st.Whole().Stack
	switch {
	case own.Confined && own.Tenant == host:
		return own, &wire.Error{
			Code:    wire.CodeForbidden,
			Message: fmt.Sprintf("%s is of stack %s, which has the hosts", caller, host),
			Detail:  []string{"That stack needs a token or certificate for the whole fleet."},
		}
	case own.Confined && name != "" && name != own.Tenant:
		return own, own.refuseStack(name)
	case own.Confined, name == "":
		return own, nil
	case name == host, name == spec.DefaultStack:
		return Scope{Selected: true}, nil
	}
	if err := spec.CheckTenantName(name); err != nil {
		return own, &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
	}
	return Scope{Selected: true, Tenant: name}, nil
}

// Of returns all that a caller's credential covers.
func Of(caller auth.Caller) Scope {
	return Scope{Selected: caller.Tenant != "", Tenant: caller.Tenant, Confined: caller.Tenant != ""}
}

// Widest returns all that the caller may know of, whichever stack it selected.
func (s Scope) Widest() Scope {
	if s.Confined {
		return s
	}
	return Scope{}
}

func (s Scope) refuseStack(name string) error {
	return &wire.Error{
		Code:    wire.CodeForbidden,
		Message: fmt.Sprintf("this credential is of stack %s, and the request is about stack %.64s", s.Tenant, name),
		Detail:  []string{fmt.Sprintf("Its folder needs `novaplan { stack = %q }`, and no hosts.", s.Tenant)},
	}
}

// CheckSpec refuses a spec of another stack than the credential's. The spec may be nil.
func (s Scope) CheckSpec(part *spec.Spec) error {
	if s.Confined && part != nil && part.TenantName() != s.Tenant {
		return s.refuseStack(cmp.Or(part.Stack, spec.DefaultStack))
	}
	return nil
}

// Includes reports whether a stack, given as its tenant name, is in the scope.
func (s Scope) Includes(tenant string) bool { return !s.Selected || tenant == s.Tenant }

// Owns reports whether an address belongs to a stack in the scope.
func (s Scope) Owns(a spec.Address) bool { return s.Includes(a.Tenant()) }

// Sees reports whether answers show the object at an address. They show hosts to every stack.
func (s Scope) Sees(a spec.Address) bool { return s.Owns(a) || isHost(a) }

func isHost(a spec.Address) bool { return a.Tenant() == "" && a.Kind() == "host" }

// ParseAddress returns the full, canonical form of an address in a request, which may omit the selected prefix.
func (s Scope) ParseAddress(text string) (spec.Address, error) {
	a, err := spec.ParseAddress(text)
	switch {
	case err != nil:
		return "", &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
	case isHost(a):
		return a, nil
	}
	return a.In(s.Tenant), nil
}

// NotFound is the answer about an address that doesn't exist, or is outside the scope.
func NotFound(a spec.Address) error {
	return &wire.Error{
		Code: wire.CodeNotFound, Message: "there is no " + string(a) + ", neither in the spec nor in the record",
	}
}
