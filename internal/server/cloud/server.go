package cloud

import (
	"cmp"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// Server is an instance as clients see it.
type Server struct {
	ID, Name string
	Address  spec.Address
	Object   *state.Object   // nil unless a client has made it
	Want     *spec.Instance  // nil if only the record has it, as after a takeover
	Have     *state.Instance // nil until its creation has begun
	Shelved  bool
	Host     *spec.Host // nil if it is on none

	// Power is the state that it is in, or was in when the current task began. It is empty until it is built.
	Power spec.Power
	Task  Task
	// Fault says why it is in error. It is nil otherwise, even if its last change has failed.
	Fault            *state.Fault
	Created, Updated time.Time

	showsPassword bool
}

// Metadata returns the server's metadata for the caller. Only those who may set its admin_pass through this API can
// read that back. The caller must not modify the map.
func (s *Server) Metadata() map[string]string {
	if s.showsPassword || s.Object != nil && s.Block().Metadata[spec.AdminPassKey] == "" { // An adminPass is no item.
		return s.Block().Metadata
	}
	return s.Block().ShownMetadata()
}

// The attributes of a server's object that both protocols read.
const (
	AttrDescription = "description"
	AttrReservation = "reservation" // shared by the servers of one request
	AttrLaunchIndex = state.AttrLaunchIndex
)

// Attribute returns an attribute of the server's object, or "".
func (s *Server) Attribute(key string) string {
	if s.Object == nil {
		return ""
	}
	return s.Object.Attributes[key]
}

// User returns the id of the token that made the server, as `novaplan token list` shows it, or "".
func (s *Server) User() string {
	if s.Object == nil || s.Object.User == "" {
		return ""
	}
	return "np_" + s.Object.User
}

// Flavor returns the address of the flavor that the server has, or is built with.
func (s *Server) Flavor() spec.Address {
	if s.Have != nil {
		return s.Have.Flavor
	}
	return s.Want.Flavor
}

// Image returns the address of the image that the server has, or is being built from.
func (s *Server) Image() spec.Address {
	if s.Want != nil && (s.Have == nil || s.Task == TaskRebuild) {
		return s.Want.Image
	}
	return s.Have.Image
}

// Block returns the server's block, or an empty one.
func (s *Server) Block() *spec.Instance { return cmp.Or(s.Want, &spec.Instance{}) }

// Servers returns the servers of the project, the newest first.
func (v *View) Servers() []*Server { return v.serversOf(v.Entries()) }

// AllServers returns the servers of all projects that the caller may see, the newest first.
func (v *View) AllServers() []*Server { return v.serversOf(v.AllEntries()) }

// Server returns the server with an id.
func (v *View) Server(id string) (*Server, error) {
	if s := v.FindServer(id + keySep); s != nil {
		return s, nil
	}
	return nil, Missing("Instance", id)
}

// FindServer returns a server within the caller's reach whose id has a prefix, or nil. It prefers the project's own.
func (v *View) FindServer(prefix string) (found *Server) {
	for e := range v.entries(byID + prefix) {
		if e.Address.Tenant() == v.Tenant {
			return v.ServerAt(e.Address)
		} else if found == nil && v.Reaches(e.Address) {
			found = v.ServerAt(e.Address)
		}
	}
	return found
}

// ServerAt returns the server at an address, whoever may see it, or nil.
func (v *View) ServerAt(a spec.Address) *Server {
	s := v.identify(a)
	if s != nil {
		v.setStatus(s)
	}
	return s
}

// identify is ServerAt without the status.
func (v *View) identify(a spec.Address) *Server {
	s := &Server{Address: a, ID: v.IDOf(a), Want: v.State.Desired.Index.Instances[a]}
	s.Object, _ = v.State.Objects.Get(string(a))
	s.showsPassword = s.Object != nil && v.Caller.Role.Includes(state.Operator)
	if in, ok := v.State.Instances.Get(string(a)); ok {
		s.Have, s.Host = in, v.State.Desired.Index.Hosts[in.Host]
	} else if shelved, ok := v.State.Shelved.Get(string(a)); ok {
		s.Have, s.Shelved = &shelved.Instance, true
	}
	if o := s.Object; o != nil {
		s.Want = cmp.Or(o.Block.Instance, s.Want)
	}
	switch o := s.Object; {
	case s.Have == nil && (s.Want == nil || o != nil && o.Deleted):
		return nil
	case o != nil:
		s.Name, s.Created, s.Updated = o.Name, o.Created, o.Updated
	case s.Have != nil:
		s.Name, s.Created = cmp.Or(s.Block().Name, s.Have.Name), s.Have.CreatedAt
	default:
		s.Name = s.Want.Name
	}
	if s.Created.IsZero() {
		s.Created = v.appliedAt(a.Tenant())
	}
	return s
}
