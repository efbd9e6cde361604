package ec2

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
)

// There is no metadata service, so its endpoint is always disabled. As in EC2, the other options are then only stored.
const (
	ofMetadata = `HttpEndpoint HttpTokens HttpPutResponseHopLimit# HttpProtocolIpv6=disabled
		InstanceMetadataTags=disabled`
	attrHTTPTokens = "ec2:http_tokens"
	attrHopLimit   = "ec2:hop_limit"
	maxHopLimit    = 64
)

func metadataOptionsOf(s *cloud.Server) fields {
	return fields{
		"state", "applied", "httpEndpoint", "disabled", "httpProtocolIpv6", "disabled", "instanceMetadataTags", "disabled",
		"httpTokens", cmp.Or(s.Attribute(attrHTTPTokens), "required"),
		"httpPutResponseHopLimit", cmp.Or(s.Attribute(attrHopLimit), "1"),
	}
}

// setMetadataOptions stores the options whose parameters begin with prefix in the Put of a server.
func (r *request) setMetadataOptions(p *state.Put, prefix string) error {
	endpoint, tokens, hops := prefix+"HttpEndpoint", prefix+"HttpTokens", prefix+"HttpPutResponseHopLimit"
	switch {
	case cmp.Or(r.get(endpoint), "disabled") != "disabled":
		return fail("UnsupportedOperation", "There is no metadata service: guests read their config drive. "+
			`Set %s to disabled (in Terraform, http_endpoint = "disabled").`, endpoint)
	case !slices.Contains([]string{"", "optional", "required"}, r.get(tokens)):
		return invalidValue(tokens, r.get(tokens), "Expected optional or required.")
	case !r.has(hops):
	case r.count(hops) < 1 || r.count(hops) > maxHopLimit:
		return invalidValue(hops, r.get(hops), "Expected a number from 1 to 64.")
	default:
		cloud.SetAttribute(p, attrHopLimit, strconv.Itoa(r.count(hops)))
	}
	if r.get(tokens) != "" {
		cloud.SetAttribute(p, attrHTTPTokens, r.get(tokens))
	}
	return nil
}

func (r *request) modifyInstanceMetadataOptions(ctx context.Context) (fields, error) {
	err := r.Edit(ctx, func() ([]state.Put, error) {
		s, err := r.server("InstanceId")
		if err != nil {
			return nil, err
		}
		p, err := r.PutOf(s)
		err = cmp.Or(err, r.setMetadataOptions(&p, ""))
		return []state.Put{p}, err
	})
	s, gone := r.server("InstanceId")
	if err = cmp.Or(err, gone); err != nil {
		return nil, err
	}
	return fields{"instanceId", instances.id(s.ID), "instanceMetadataOptions", metadataOptionsOf(s)}, nil
}
