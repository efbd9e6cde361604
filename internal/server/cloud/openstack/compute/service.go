// Package compute is Nova's API, microversions 2.1 to 2.93. Begin at [New], which lists the resources.
package compute

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// The microversions that are served, by their minor numbers.
const (
	minVersion = 1
	maxVersion = 93
)

// New returns the service.
func New(c *cloud.Cloud) *rest.Service {
	s := &rest.Service{Cloud: c, Root: "/compute", ErrorBody: rest.NovaError, Prepare: prepare}
	s.StrictLists = []string{"/v2.1/os-volumes", "/v2.1/os-simple-tenant-usage"}
	s.HandleOpen("GET ", func(r *rest.Request) error {
		return r.OK(rest.Object{"versions": []rest.Object{legacyVersionDocument(r), versionDocument(r)}})
	})
	s.HandleOpen("GET /v2.1", func(r *rest.Request) error { return r.OK(rest.Object{"version": versionDocument(r)}) })
	s.HandleOpen("GET /v2", func(r *rest.Request) error {
		return r.OK(rest.Object{"version": legacyVersionDocument(r)})
	})
	addServerRoutes(s)
	addAttachmentRoutes(s)
	addNetworkRoutes(s)
	addImageRoutes(s)
	addFlavorRoutes(s)
	addKeypairRoutes(s)
	addGroupRoutes(s)
	addZoneRoutes(s)
	addHypervisorRoutes(s)
	addServiceRoutes(s)
	addAggregateRoutes(s)
	addQuotaRoutes(s)
	addUsageRoutes(s)
	addMigrationRoutes(s)
	addHostRoutes(s)
	addExtensionRoutes(s)
	addLegacyRoutes(s)
	return s
}

func versionDocument(r *rest.Request) rest.Object {
	return rest.Object{
		"id": "v2.1", "status": "CURRENT", "updated": "2013-07-23T11:33:21Z",
		"version": versionText(maxVersion), "min_version": versionText(minVersion),
		"links": []rest.Object{{"rel": "self", "href": r.Link("/v2.1/")}},
		"media-types": []rest.Object{
			{"base": "application/json", "type": "application/vnd.openstack.compute+json;version=2.1"},
		},
	}
}

// legacyVersionDocument describes v2.0, which is microversion 2.1 under the path /v2.
func legacyVersionDocument(r *rest.Request) rest.Object {
	return rest.Object{
		"id": "v2.0", "status": "SUPPORTED", "updated": "2011-01-21T11:33:21Z", "version": "", "min_version": "",
		"links": []rest.Object{{"rel": "self", "href": r.Link("/v2/")}},
		"media-types": []rest.Object{
			{"base": "application/json", "type": "application/vnd.openstack.compute+json;version=2"},
		},
	}
}

func versionText(minor int) string { return "2." + strconv.Itoa(minor) }

// The two headers that name a microversion. The first names the service too.
const (
	versionHeader       = "OpenStack-API-Version"
	legacyVersionHeader = "X-OpenStack-Nova-API-Version"
)

// prepare settles the microversion, and drops the project's id from the paths of old clients.
func prepare(r *rest.Request) error {
	const projectID = 32
	resource, isLegacy := strings.CutPrefix(r.URL.Path, "/compute/v2/")
	if isLegacy && resource != "" {
		r.URL.Path, r.URL.RawPath = "/compute/v2.1/"+resource, ""
	}
	if after, ok := strings.CutPrefix(r.URL.Path, "/compute/v2.1/"); ok && strings.IndexByte(after, '/') == projectID {
		r.URL.Path, r.URL.RawPath = "/compute/v2.1"+after[projectID:], ""
	}
	header := r.W.Header()
	header.Set("Vary", versionHeader+", "+legacyVersionHeader)
	header.Set("X-Compute-Request-Id", r.Exchange.RequestID())
	r.Version, r.ZeroIsLimit = minVersion, true
	if isLegacy {
		return nil
	}
	var err error
	r.Version, err = requestedVersion(r.Header)
	if err != nil {
		return err
	}
	header.Set(versionHeader, "compute "+versionText(r.Version))
	header.Set(legacyVersionHeader, versionText(r.Version))
	return nil
}

func requestedVersion(h http.Header) (int, error) {
	text := h.Get(legacyVersionHeader)
	for service := range strings.SplitSeq(strings.Join(h.Values(versionHeader), ","), ",") {
		if words := strings.Fields(strings.ToLower(service)); len(words) == 2 && words[0] == "compute" {
			text = words[1]
		}
	}
	switch text {
	case "":
		return minVersion, nil
	case "latest":
		return maxVersion, nil
	}
	first, second, _ := strings.Cut(text, ".")
	major, majorErr := strconv.ParseUint(first, 10, 16)
	minor, minorErr := strconv.ParseUint(second, 10, 16)
	if majorErr != nil || minorErr != nil {
		return 0, cloud.Errorf(cloud.Invalid,
			"API Version String %.40q is of invalid format. Must be of format MajorNum.MinorNum.", text)
	}
	if major != 2 || minor < minVersion || minor > maxVersion {
		return 0, cloud.Errorf(cloud.NotAcceptable,
			"Version %s is not supported by the API. Minimum is %s and maximum is %s.",
			text, versionText(minVersion), versionText(maxVersion))
	}
	return int(minor), nil
}

// since serves a route from a microversion on. Before that it doesn't exist.
func since(minor int, h rest.Handler) rest.Handler { return between(minor, maxVersion, h) }

// between serves a route in a range of microversions, both included.
func between(first, last int, h rest.Handler) rest.Handler {
	return func(r *rest.Request) error {
		if r.Version < first || r.Version > last {
			return cloud.Errorf(cloud.NotFound,
				"The resource could not be found: it needs a microversion from %s to %s.",
				versionText(first), versionText(last))
		}
		return h(r)
	}
}

// links returns the links of a resource, such as ("servers", id).
func links(r *rest.Request, collection, id string) []rest.Object {
	path := "/" + collection + "/" + id
	return []rest.Object{{"rel": "self", "href": r.Link("/v2.1" + path)}, {"rel": "bookmark", "href": r.Link(path)}}
}
