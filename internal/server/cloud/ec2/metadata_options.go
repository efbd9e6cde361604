package ec2

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
)

// There is no metadata service, so its options are only stored. Terraform enables the endpoint whenever it sets another
// option, and the config drive gives a guest what cloud-init would fetch from there.
const (
	ofMetadata = `HttpEndpoint HttpTokens HttpPutResponseHopLimit# HttpProtocolIpv6=disabled
		InstanceMetadataTags=disabled`
	attrEndpoint   = "ec2:http_endpoint"
	attrHTTPTokens = "ec2:http_tokens"
	attrHopLimit   = "ec2:hop_limit"
	maxHopLimit    = 64
)

func metadataOptionsOf(s *cloud.Server) fields {
	return fields{
		"state", "applied", "httpProtocolIpv6", "disabled", "instanceMetadataTags", "disabled",
		"httpEndpoint", cmp.Or(s.Attribute(attrEndpoint), "disabled"),
		"httpTokens", cmp.Or(s.Attribute(attrHTTPTokens), "required"),
		"httpPutResponseHopLimit", cmp.Or(s.Attribute(attrHopLimit), "1"),
	}
}

// setMetadataOptions stores the options whose parameters begin with prefix in the Put of a server.
func (r *request) setMetadataOptions(p *state.Put, prefix string) error {
	endpoint, tokens, hops := prefix+"HttpEndpoint", prefix+"HttpTokens", prefix+"HttpPutResponseHopLimit"
	switch {
	case !slices.Contains([]string{"", "enabled", "disabled"}, r.get(endpoint)):
		return invalidValue(endpoint, r.get(endpoint), "Expected enabled or disabled.")
	case !slices.Contains([]string{"", "optional", "required"}, r.get(tokens)):
		return invalidValue(tokens, r.get(tokens), "Expected optional or required.")
	case !r.has(hops):
	case r.count(hops) < 1 || r.count(hops) > maxHopLimit:
		return invalidValue(hops, r.get(hops), "Expected a number from 1 to 64.")
	default:
		cloud.SetAttribute(p, attrHopLimit, strconv.Itoa(r.count(hops)))
	}
	if r.get(endpoint) != "" {
		cloud.SetAttribute(p, attrEndpoint, r.get(endpoint))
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
