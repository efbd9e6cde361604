package cloud

import (
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/cloud/uploads"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// Cloud is the fleet behind the frontends. It is safe for concurrent use.
type Cloud struct {
	Record     api.Record
	Controller Controller
	Fencer     Fencer
	Sealer     api.Sealer
	Opener     Opener
	Random     io.Reader // of the labels of new objects; nil means crypto/rand

	Uploads     *uploads.Store
	ImageReader ImageReader
	Downloads   *disk.Tenants // may be nil

	turns  [64]sync.Mutex // see editInTurn
	shared sharedLookups
	usage  atomic.Pointer[countedUsage]
}

// Opener opens secrets sealed with the servers' key.
type Opener interface {
	Open(spec.Secret) (string, error)
}

// Controller is the leader's controller.
type Controller interface {
	Plan(ctx context.Context, desired *spec.Spec, opts plan.Options) (*plan.Plan, *observed.Fleet, error)
	Approve(ctx context.Context, a planner.Approval) (planner.Approved, error)
	// AbortOperation aborts a running operation, and reports whether it could.
	AbortOperation(id string) bool
	// LastObservation returns the hosts as last observed, or nil.
	LastObservation() *observed.Fleet
	// ConsoleLog returns up to limit bytes from the end of the instance's serial output.
	ConsoleLog(ctx context.Context, address spec.Address, limit int64) ([]byte, error)
	// GuestStats returns the counters of an active instance by libvirt's names, each an int64 or a string.
	GuestStats(ctx context.Context, address spec.Address) (map[string]any, error)
}

// View is the cloud as one request sees it: one version of the record, for one caller in one project. It is not safe
// for concurrent use.
type View struct {
	*Cloud
	Caller  auth.Caller
	Request string // its id
	// Tenant is the project's stack, as the prefix of its addresses. It is empty for the host stack.
	Tenant string

	State    state.State
	Observed *observed.Fleet // never nil

	tables   *lookups
	heads    map[string]uint64
	prefixed map[spec.Address]bool // see qualify
}

// View returns the view of an authenticated caller. project is a stack's name, or "" for DefaultProject.
func (c *Cloud) View(caller auth.Caller, project, request string) (*View, error) {
	v := &View{Cloud: c, Caller: caller, Request: request}
	v.Refresh()
	if project == "" {
		project = DefaultProject(caller)
	}
	if project != v.ProjectOf("") {
		v.Tenant = project
	}
	if !caller.Role.Includes(state.Viewer) || caller.Tenant != "" && caller.Tenant != v.Tenant {
		return nil, Errorf(Unauthorized, "%s has no access to project %s.", caller, project)
	}
	if err := spec.CheckTenantName(v.Tenant); err != nil && v.Tenant != "" {
		return nil, Errorf(Unauthorized, "%s", Sentences(err.Error()))
	}
	return v, nil
}

// DefaultProject returns the project of a caller who names none: its stack, or "admin" for a credential of the fleet.
func DefaultProject(caller auth.Caller) string {
	if caller.Tenant != "" {
		return caller.Tenant
	}
	return adminProject
}

const adminProject = "admin"

// Refresh moves the view to the newest version of the record.
func (v *View) Refresh() {
	v.State, v.Observed, v.tables, v.heads = v.Record.State(), v.Controller.LastObservation(), nil, nil
	v.prefixed = nil
	if v.Observed == nil {
		v.Observed = &observed.Fleet{}
	}
	if v.State.Desired == nil {
		v.State.Desired = state.NewDesired(&spec.Spec{})
	}
}

// Spec returns the blocks of all stacks, including those that the caller may not see.
func (v *View) Spec() *spec.Spec { return v.State.Desired.Spec }

// IsAdmin reports whether the caller's credential is for the whole fleet. Such a caller sees hosts and all projects,
// like Nova's admin. Its role still decides whether it may change anything.
func (v *View) IsAdmin() bool { return v.Caller.Tenant == "" }

// RequireAdmin refuses a caller whose credential is of one stack. what completes "to ...".
func (v *View) RequireAdmin(what string) error {
	if !v.IsAdmin() {
		return Errorf(Forbidden, "Policy doesn't allow %s to %s: that needs a credential for the whole fleet.",
			v.Caller, what)
	}
	return nil
}

// RequireOperator refuses a viewer.
func (v *View) RequireOperator() error {
	if !v.Caller.Role.Includes(state.Operator) {
		return Errorf(Forbidden, "Policy doesn't allow %s to do this: it has the role %s, and this needs operator.",
			v.Caller, v.Caller.Role)
	}
	return nil
}

// Project returns the name of the view's project.
func (v *View) Project() string { return v.ProjectOf(v.Tenant) }

// ProjectOf returns the name of a tenant's project.
func (v *View) ProjectOf(tenant string) string {
	switch {
	case tenant != "":
		return tenant
	case v.Spec().Stack != "":
		return v.Spec().Stack
	}
	return spec.DefaultStack
}

// ProjectID returns the id of a tenant's project: 32 hex digits, as Keystone has them.
func (v *View) ProjectID(tenant string) string {
	return state.ProjectID(v.State.ClusterID, tenant)
}

// Tenants returns the projects that the caller may see, as tenants in order. A project exists once it has a revision,
// a quota or a token.
func (v *View) Tenants() []string {
	all := []string{v.Tenant}
	if !v.IsAdmin() {
		return all
	}
	all = append(append(all, "", DefaultProject(v.Caller)), v.State.Tenants()...)
	for _, q := range v.State.Quotas() {
		all = append(all, q.Stack)
	}
	for _, token := range v.State.Tokens.All() {
		if token.Revoked.IsZero() {
			all = append(all, token.Tenant)
		}
	}
	all = slices.DeleteFunc(all, func(tenant string) bool { return tenant == v.ProjectOf("") })
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// TenantByID returns the tenant of a project that the caller may see.
func (v *View) TenantByID(id string) (string, error) {
	for _, tenant := range v.Tenants() {
		if v.ProjectID(tenant) == id {
			return tenant, nil
		}
	}
	return "", Missing("Project", id)
}

// DeriveID returns a UUID that stands for a text in this fleet, for things that have no id in the record.
func (v *View) DeriveID(text string) string {
	return uuid.NewSHA1(uuid.MustParse(v.State.ClusterID), []byte(text)).String()
}

// IDOf returns the id of the block at an address. For a new instance or volume it is the UUID that it will get.
func (v *View) IDOf(a spec.Address) string {
	if o, ok := v.State.Objects.Get(string(a)); ok {
		return o.ID
	}
	if in, ok := v.State.Instances.Get(string(a)); ok {
		return in.UUID
	}
	if s, ok := v.State.Shelved.Get(string(a)); ok {
		return s.Instance.UUID
	}
	if volume, ok := v.State.Volumes.Get(string(a)); ok {
		return volume.UUID
	}
	lives, _ := v.State.Lives.Get(string(a))
	return state.InstanceUUID(v.State.ClusterID, a, lives+1)
}

// Reaches reports whether the caller may address something by its id: it is of the project, or the caller is an admin.
func (v *View) Reaches(a spec.Address) bool { return a.Tenant() == v.Tenant || v.IsAdmin() }
