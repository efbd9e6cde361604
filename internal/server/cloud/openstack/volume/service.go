// Package volume is Cinder's API, version 3, for volumes and their snapshots. Begin at [New], which lists the
// resources.
package volume

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// maxVersion is the minor number of the last microversion. All of them are alike, but see forceVersion.
const maxVersion = 70

// updated is the date of that microversion.
const updated = "2022-08-31T00:00:00Z"

// New returns the service.
func New(c *cloud.Cloud) *rest.Service {
	s := &rest.Service{Cloud: c, Root: "/volume", ErrorBody: rest.NovaError, Prepare: prepare}
	s.StrictLists = []string{"/v3/volumes"}
	s.HandleOpen("GET ", func(r *rest.Request) error { return r.Reply(http.StatusMultipleChoices, versions(r)) })
	s.HandleOpen("GET /v3", func(r *rest.Request) error { return r.OK(versions(r)) })
	addVolumeRoutes(s)
	addSnapshotRoutes(s)
	addTypeRoutes(s)
	addQuotaRoutes(s)
	s.Handle("GET /v3/extensions", listExtensions)
	s.Handle("GET /v3/scheduler-stats/get_pools", listPools)
	addAbsentRoutes(s)
	return s
}

func versions(r *rest.Request) rest.Object {
	return rest.Object{"versions": []rest.Object{{
		"id": "v3.0", "status": "CURRENT", "updated": updated,
		"version": "3." + strconv.Itoa(maxVersion), "min_version": "3.0",
		"links": []rest.Object{{"rel": "self", "href": r.Link("/v3/")}},
		"media-types": []rest.Object{
			{"base": "application/json", "type": "application/vnd.openstack.volume+json;version=3"},
		},
	}}}
}

// extensions are the names and aliases of those of Cinder's extensions that are served.
var extensions = [][2]string{
	{"AvailabilityZones", "os-availability-zone"}, {"CreateVolumeExtension", "os-image-create"},
	{"ExtendedSnapshotAttributes", "os-extended-snapshot-attributes"}, {"Quotas", "os-quota-sets"},
	{"UsedLimits", "os-used-limits"}, {"VolumeActions", "os-volume-actions"},
	{"VolumeTenantAttribute", "os-vol-tenant-attr"},
}

func listExtensions(r *rest.Request) error {
	return r.OK(rest.Object{"extensions": rest.Map(extensions, func(e [2]string) rest.Object {
		return rest.Object{"name": e[0], "alias": e[1], "description": "", "links": []any{}, "updated": updated}
	})})
}

const versionHeader = "OpenStack-API-Version"

var (
	projectInPath  = lazy.Regexp(`^/volume/v3/[0-9a-f]{32}(/|$)`)
	versionOfUs    = lazy.Regexp(`(?i)(?:^|,)\s*volume\s+([^,\s]+)`)
	versionPattern = lazy.Regexp(`^(\d{1,4})\.(\d{1,4})$`)
)

// prepare settles the microversion, and drops the project's id from the path: the token says which project is meant.
func prepare(r *rest.Request) error {
	if prefix := projectInPath().FindString(r.URL.Path); prefix != "" {
		r.URL.Path, r.URL.RawPath = "/volume/v3/"+r.URL.Path[len(prefix):], ""
	}
	r.W.Header().Set("Vary", versionHeader)
	if asked := versionOfUs().FindStringSubmatch(strings.Join(r.Header.Values(versionHeader), ",")); asked != nil {
		text := strings.Replace(asked[1], "latest", "3."+strconv.Itoa(maxVersion), 1)
		parts := versionPattern().FindStringSubmatch(text)
		if parts == nil {
			return cloud.Errorf(cloud.Invalid, "API Version String %.40q is of invalid format.", asked[1])
		}
		r.Version, _ = strconv.Atoi(parts[2])
		if parts[1] != "3" || r.Version > maxVersion {
			return cloud.Errorf(cloud.NotAcceptable,
				"Version %s is not supported by the API. Minimum is 3.0 and maximum is 3.%d.", parts[0], maxVersion)
		}
	}
	r.W.Header().Set(versionHeader, "volume 3."+strconv.Itoa(r.Version))
	return nil
}

// accepted answers 202 unless there is an error.
func accepted(r *rest.Request, err error) error {
	if err != nil {
		return asCinder(err)
	}
	return r.Reply(http.StatusAccepted, nil)
}

// asCinder gives a full quota Cinder's status, which is 413.
func asCinder(err error) error {
	if e := cloud.AsError(err); e.Reason == cloud.OverQuota {
		return cloud.Errorf(cloud.TooLarge, "%s", e.Message)
	}
	return err
}
