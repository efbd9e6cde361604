package compute

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

const computeBinary = "nova-compute"

// novaService is one of Nova's daemons. Each host stands for a compute service, and the cluster for the others.
type novaService struct {
	id, binary, host, zone string
	up, disabled           bool
	reason                 string
	seen                   time.Time
	block                  *spec.Host // nil unless it is a compute service
	fenced                 bool
}

func addServiceRoutes(s *rest.Service) {
	s.Handle("GET /v2.1/os-services", forAdmins(listServices))
	s.Handle("PUT /v2.1/os-services/{id}", forAdmins(updateService))
	s.Handle("DELETE /v2.1/os-services/{id}", forAdmins(func(r *rest.Request) error {
		s, err := serviceOfPath(r)
		if err != nil {
			return err
		}
		return r.View.InFolder(s.block, "remove "+s.host)
	}))
}

func servicesOf(v *cloud.View) (all []novaService) {
	for _, binary := range []string{"nova-conductor", "nova-scheduler"} {
		all = append(all, novaService{
			id: v.DeriveID(binary), binary: binary, host: "novaplan", zone: "internal", up: true, seen: time.Now(),
		})
	}
	for _, h := range v.Hosts() {
		all = append(all, serviceOf(v, h))
	}
	return all
}

func serviceOf(v *cloud.View, h *cloud.Host) novaService {
	return novaService{
		id: v.DeriveID(computeBinary + " " + h.Name), binary: computeBinary, host: h.Name, zone: h.ZoneName,
		up: h.Up, disabled: h.Disabled, reason: h.DisabledReason, seen: h.LastSeen, block: h.Host,
		fenced: h.Mode == spec.ModeFenced,
	}
}

// idByVersion returns the id of a service or hypervisor, which is an integer before microversion 2.53.
func idByVersion(r *rest.Request, id string) any {
	if r.Version < 53 {
		return cloud.Number(id)
	}
	return id
}

// isIDOfPath reports whether the path names an id.
func isIDOfPath(r *rest.Request, id string) bool {
	if r.Version < 53 {
		id = strconv.Itoa(cloud.Number(id))
	}
	return r.PathValue("id") == id
}

// unknownID returns the error for an id in the path that names nothing.
func unknownID(r *rest.Request, resource string) error {
	if id := r.PathValue("id"); r.Version >= 53 && uuid.Validate(id) != nil {
		return cloud.Errorf(cloud.Invalid, "Invalid uuid %.80s", id)
	}
	return cloud.Missing(resource, r.PathValue("id"))
}

func (s novaService) status() string {
	if s.disabled {
		return "disabled"
	}
	return "enabled"
}

func (s novaService) state() string {
	if s.up {
		return "up"
	}
	return "down"
}

func serviceObject(r *rest.Request, s novaService) rest.Object {
	o := rest.Object{
		"id": idByVersion(r, s.id), "binary": s.binary, "host": s.host, "zone": s.zone, "status": s.status(),
		"state": s.state(), "updated_at": rest.MicroTime(s.seen), "disabled_reason": rest.OrNull(s.reason),
	}
	addSince(r, o, 11, "forced_down", s.fenced)
	return o
}

func listServices(r *rest.Request) error {
	query := r.URL.Query()
	all := slices.DeleteFunc(servicesOf(r.View), func(s novaService) bool {
		return cmp.Or(query.Get("host"), s.host) != s.host || cmp.Or(query.Get("binary"), s.binary) != s.binary
	})
	return r.OK(rest.Object{"services": rest.Map(all, func(s novaService) rest.Object { return serviceObject(r, s) })})
}

func serviceOfPath(r *rest.Request) (novaService, error) {
	return findService(r, func(s novaService) bool { return isIDOfPath(r, s.id) }, unknownID(r, "Service"))
}

// findService returns a service that is to be changed.
func findService(r *rest.Request, matches func(novaService) bool, missing error) (novaService, error) {
	all := servicesOf(r.View)
	switch at := slices.IndexFunc(all, matches); {
	case at < 0:
		return novaService{}, missing
	case all[at].block == nil:
		return novaService{}, cloud.Errorf(cloud.Invalid, "Updating a %s service is not supported. Only %s services "+
			"can be updated.", all[at].binary, computeBinary)
	default:
		return all[at], r.View.RequireOperator()
	}
}

// serviceChange is the body of an update from microversion 2.53 on.
type serviceChange struct {
	Status     string     `json:"status"`
	Reason     string     `json:"disabled_reason"`
	ForcedDown *rest.Bool `json:"forced_down"`
}

// apply makes the change and returns the service as it is then.
func (c serviceChange) apply(r *rest.Request, s novaService) (novaService, error) {
	switch {
	case c.Status == "" && c.ForcedDown == nil:
		return s, cloud.Errorf(cloud.Invalid,
			"No updates were requested. Fields 'status' or 'forced_down' should be given.")
	case c.Status != "" && c.Status != "enabled" && c.Status != "disabled":
		return s, invalidField("status", "it is enabled or disabled")
	case c.Reason != "" && c.Status != "disabled":
		return s, invalidField("disabled_reason", "it needs the status disabled")
	}
	var err error
	if c.ForcedDown != nil && *c.ForcedDown {
		err = r.View.ForceDown(r.Context(), s.block)
	} else if c.ForcedDown != nil {
		err = r.View.ForceUp(r.Context(), s.block)
	}
	if err == nil && c.Status != "" {
		err = r.View.SetHostEnabled(r.Context(), s.host, c.Status == "enabled", c.Reason)
	}
	return serviceOf(r.View, r.View.HostOf(s.block)), err
}

func updateService(r *rest.Request) error {
	if r.Version < 53 {
		return updateServiceByName(r)
	}
	var change serviceChange
	s, err := serviceOfPath(r)
	if err := cmp.Or(err, r.Decode(&change)); err != nil {
		return err
	}
	if s, err = change.apply(r, s); err != nil {
		return err
	}
	return r.OK(rest.Object{"service": serviceObject(r, s)})
}

// updateServiceByName serves the older form, whose path names the change and whose body names the service.
func updateServiceByName(r *rest.Request) error {
	var body struct {
		Host, Binary string
		Reason       string     `json:"disabled_reason"`
		ForcedDown   *rest.Bool `json:"forced_down"`
	}
	if err := r.Decode(&body); err != nil {
		return err
	}
	var change serviceChange
	answer := rest.Object{"host": body.Host, "binary": body.Binary}
	switch action := r.PathValue("id"); {
	case body.Host == "" || body.Binary == "":
		return invalidField("host and binary", "both are required")
	case action == "enable" || action == "disable":
		change.Status, answer["status"] = action+"d", action+"d"
	case action == "disable-log-reason" && body.Reason == "":
		return rest.Required("disabled_reason")
	case action == "disable-log-reason":
		change.Status, change.Reason = "disabled", body.Reason
		answer["status"], answer["disabled_reason"] = change.Status, change.Reason
	case action == "force-down" && r.Version >= 11:
		change.ForcedDown, answer["forced_down"] = body.ForcedDown, body.ForcedDown
	default:
		return cloud.Errorf(cloud.NotFound, "Unknown action")
	}
	s, err := findService(r, func(s novaService) bool { return s.host == body.Host && s.binary == body.Binary },
		cloud.Errorf(cloud.NotFound, "Could not find binary %.80s on host %.80s.", body.Binary, body.Host))
	if err == nil {
		_, err = change.apply(r, s)
	}
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"service": answer})
}
