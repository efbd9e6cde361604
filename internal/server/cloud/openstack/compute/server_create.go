package compute

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

// createRequest is the body of POST /servers.
type createRequest struct {
	Server     *newServer      `json:"server"`
	Hints      *schedulerHints `json:"os:scheduler_hints"`
	OlderHints *schedulerHints `json:"OS-SCH-HNT:scheduler_hints"`
}

type newServer struct {
	serverLabels
	firstBoot
	FlavorRef      rest.Text       `json:"flavorRef"`
	Networks       json.RawMessage `json:"networks"`
	SecurityGroups []struct {
		Name string `json:"name"`
	} `json:"security_groups"`
	Zone               string         `json:"availability_zone"`
	Host               string         `json:"host"`
	HypervisorHostname string         `json:"hypervisor_hostname"`
	MinCount           *rest.Int      `json:"min_count"`
	MaxCount           *rest.Int      `json:"max_count"`
	ReturnReservation  rest.Bool      `json:"return_reservation_id"`
	ConfigDrive        rest.Bool      `json:"config_drive"` // There is always one.
	Tags               []string       `json:"tags"`
	BlockDevices       []blockDevice  `json:"block_device_mapping_v2"`
	OldBlockDevices    []legacyDevice `json:"block_device_mapping"`
}

// firstBoot are the fields that a guest's first boot depends on. Create and rebuild take them.
type firstBoot struct {
	ImageRef     string            `json:"imageRef"`
	AdminPass    string            `json:"adminPass"`
	KeyName      rest.Optional     `json:"key_name"`
	UserData     rest.Optional     `json:"user_data"`
	Metadata     metadataItems     `json:"metadata"`
	Personality  []json.RawMessage `json:"personality"`
	Certificates []string          `json:"trusted_image_certificates"`
}

// check refuses unsupported features, and decodes the user data.
func (b *firstBoot) check(r *rest.Request) error {
	switch {
	case len(b.Personality) > 0 && r.Version >= 57:
		return invalidField("personality", "microversion 2.57 has removed it")
	case b.Certificates != nil && r.Version < 63:
		return requireVersion(r, "trusted_image_certificates", 63, true)
	case len(b.Personality) > 0:
		return cloud.Errorf(cloud.NotImplemented, "Files can't be injected. Use write_files in the user data.")
	case len(b.Certificates) > 0:
		return cloud.Errorf(cloud.NotImplemented, "Images are verified by their checksums, not by certificates.")
	case b.UserData.Value == nil:
		return nil
	}
	data, err := base64.StdEncoding.DecodeString(*b.UserData.Value)
	if err != nil {
		return invalidField("user_data", "it must be in base64")
	}
	*b.UserData.Value = string(data)
	return nil
}

// schedulerHints are the hints that have a filter here.
type schedulerHints struct {
	Group         string `json:"group"`
	SameHost      idList `json:"same_host"`
	DifferentHost idList `json:"different_host"`
}

// idList is one id, or a list of them.
type idList []string

// UnmarshalJSON implements json.Unmarshaler.
func (l *idList) UnmarshalJSON(data []byte) error {
	var one string
	if json.Unmarshal(data, &one) == nil && one != "" {
		*l = idList{one}
		return nil
	}
	return json.Unmarshal(data, (*[]string)(l))
}

// idOfRef returns the id in a reference, which may be a link.
func idOfRef(ref string) string {
	if strings.Contains(ref, "://") {
		return path.Base(ref)
	}
	return ref
}

func createServer(r *rest.Request) error {
	var body createRequest
	if err := r.Decode(&body); err != nil || body.Server == nil {
		return cmp.Or(err, rest.Required("server"))
	}
	launch, err := body.launch(r)
	if err != nil {
		return err
	}
	made, err := r.View.Launch(r.Context(), launch)
	if err != nil {
		return err
	}
	s := made[0]
	if body.Server.ReturnReservation {
		return r.Reply(http.StatusAccepted, rest.Object{"reservation_id": s.Attribute(cloud.AttrReservation)})
	}
	r.W.Header().Set("Location", r.Link("/v2.1/servers/"+s.ID))
	return r.Reply(http.StatusAccepted, rest.Object{"server": rest.Object{
		"id": s.ID, "links": links(r, "servers", s.ID), "adminPass": launch.Password.Text,
		"OS-DCF:diskConfig": cmp.Or(s.Attribute(attrDiskConfig), "MANUAL"),
		"security_groups": rest.Map(s.Block().SecurityGroups, func(a spec.Address) rest.Object {
			return rest.Object{"name": r.View.NameOf(a)}
		}),
	}})
}

// launch checks the request and translates it.
func (body *createRequest) launch(r *rest.Request) (l cloud.Launch, err error) {
	s, hints := body.Server, cmp.Or(body.Hints, body.OlderHints, &schedulerHints{})
	if err := cmp.Or(s.checkFields(r), s.check(r), s.Metadata.checkKeys(nil), checkTags(s.Tags)); err != nil {
		return l, err
	}
	text := func(p *string) string { return *cmp.Or(p, new(string)) }
	count := func(p *rest.Int) int { return int(*cmp.Or(p, new(rest.Int))) }
	l = cloud.Launch{
		Name: *s.Name, Hostname: text(s.Hostname), Min: count(s.MinCount), Max: count(s.MaxCount),
		Flavor: idOfRef(string(s.FlavorRef)), Image: idOfRef(s.ImageRef),
		Keypair: text(s.KeyName.Value), UserData: text(s.UserData.Value), Metadata: s.Metadata,
		Group: hints.Group, SameHost: hints.SameHost, DifferentHost: hints.DifferentHost,
		Password: cloud.NewPassword(s.AdminPass),
	}
	place := append(strings.SplitN(s.Zone, ":", 3), "", "") // ZONE:HOST:NODE
	l.Zone, l.Host = place[0], cmp.Or(s.Host, s.HypervisorHostname, place[1], place[2])
	for _, group := range s.SecurityGroups {
		l.SecurityGroups = append(l.SecurityGroups, group.Name)
	}
	l.Attributes, err = s.attributes(r)
	if err != nil {
		return l, err
	}
	if len(s.Tags) > 0 {
		l.Attributes[attrTags] = joinTags(s.Tags)
	}
	if err := s.setBlockDevices(&l); err != nil {
		return l, cloud.AsInvalid(err)
	}
	if l.Image == "" && !slices.ContainsFunc(l.Volumes, func(a cloud.Attachment) bool { return a.Boot }) {
		return l, cloud.Errorf(cloud.Invalid, "Missing imageRef attribute")
	}
	if err := s.checkBlockDevices(r, &l); err != nil {
		return l, cloud.AsInvalid(err)
	}
	l.NICs, err = s.nics(r, l.Attributes)
	return l, cloud.AsInvalid(err)
}

// checkFields refuses fields that are missing, or that the microversion doesn't have.
func (s *newServer) checkFields(r *rest.Request) error {
	switch {
	case s.Name == nil:
		return rest.Required("name")
	case s.FlavorRef == "":
		return rest.Required("flavorRef")
	case s.Networks == nil && r.Version >= 37:
		return rest.Required("networks")
	case s.MinCount != nil && *s.MinCount < 1, s.MaxCount != nil && *s.MaxCount < 1:
		return invalidField("min_count", "it and max_count are at least 1")
	case s.Hostname != nil && *cmp.Or(s.MaxCount, s.MinCount, new(rest.Int)) > 1:
		return invalidField("hostname", "several servers can't have the same")
	case strings.Contains(s.Zone, ":") && s.Host+s.HypervisorHostname != "":
		return invalidField("availability_zone", "it names no host if host or hypervisor_hostname does")
	case s.Zone == cloud.DefaultZone && !hasHostInZone(r, s.Zone): // The server would read back with another zone.
		return cloud.Errorf(cloud.Invalid, "The requested availability zone is not available: %s.", s.Zone)
	}
	return cmp.Or(
		requireVersion(r, "tags", 52, s.Tags != nil),
		requireVersion(r, "host", 74, s.Host+s.HypervisorHostname != ""),
	)
}

// requestedNetwork is one element of a new server's networks.
type requestedNetwork struct {
	UUID    string `json:"uuid"`
	FixedIP string `json:"fixed_ip"`
	Port    string `json:"port"`
	Tag     string `json:"tag"`
}

// nics returns cloud.Launch.NICs, and adds their tags to the server's attributes.
func (s *newServer) nics(r *rest.Request, attributes map[string]string) ([]spec.NIC, error) {
	var word string
	if s.Networks == nil {
		return nil, nil
	} else if json.Unmarshal(s.Networks, &word) == nil {
		switch {
		case r.Version >= 37 && word == "auto":
			return nil, nil
		case r.Version >= 37 && word == "none":
			return []spec.NIC{}, nil
		}
		return nil, invalidField("networks", `it is a list or, from microversion 2.37 on, "auto" or "none"`)
	}
	var requested []requestedNetwork
	if err := rest.Unmarshal(s.Networks, &requested); err != nil {
		return nil, err
	}
	var nics []spec.NIC
	for i, n := range requested {
		nic, err := n.nic(r)
		if err = cmp.Or(checkDeviceTag(r, n.Tag, 32), err); err != nil {
			return nil, err
		}
		nic.Name = fmt.Sprint("nic", i)
		if n.Tag != "" {
			attributes[state.AttrNICTag+nic.Name] = n.Tag
		}
		nics = append(nics, nic)
	}
	return nics, nil
}

func (n requestedNetwork) nic(r *rest.Request) (spec.NIC, error) {
	if n.Port != "" {
		if n.FixedIP != "" {
			return spec.NIC{}, invalidField("networks", "a port has its address already, and takes no fixed_ip")
		}
		return r.View.NICOfPort(n.Port)
	}
	network, err := r.View.Networks().Find("Network", n.UUID)
	return spec.NIC{Network: network.Address, FixedIP: n.FixedIP}, err
}
