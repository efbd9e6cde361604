package client

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// ListQuery selects a page of a list. Zero fields select everything. A server refuses a filter that the list lacks:
// hosts have no Host, and images, networks and backup sets have only Name.
type ListQuery struct {
	Name  string
	Host  string // a host's name or address
	Zone  string // a zone's name
	State string
	Limit int    // the size of a page
	Next  string // the Next of the previous page
}

func (q ListQuery) values() url.Values {
	values := url.Values{"limit": {strconv.Itoa(q.Limit)}}
	for name, value := range map[string]string{
		"name": q.Name, "host": q.Host, "zone": q.Zone, "state": q.State, "next": q.Next,
	} {
		if value != "" {
			values.Set(name, value)
		}
	}
	return values
}

// ListInstances observes the hosts and returns a page of instances.
func (c *Client) ListInstances(ctx context.Context, q ListQuery) (*wire.Instances, error) {
	return get[wire.Instances](ctx, c, "/v1/instances", q.values())
}

// ListHosts observes the hosts and returns a page of them.
func (c *Client) ListHosts(ctx context.Context, q ListQuery) (*wire.Hosts, error) {
	return get[wire.Hosts](ctx, c, "/v1/hosts", q.values())
}

// ListVolumes returns a page of volumes.
func (c *Client) ListVolumes(ctx context.Context, q ListQuery) (*wire.Volumes, error) {
	return get[wire.Volumes](ctx, c, "/v1/volumes", q.values())
}

// ListImages returns a page of the images in the applied spec.
func (c *Client) ListImages(ctx context.Context, q ListQuery) (*wire.Images, error) {
	return get[wire.Images](ctx, c, "/v1/images", q.values())
}

// ListNetworks returns a page of the networks in the applied spec.
func (c *Client) ListNetworks(ctx context.Context, q ListQuery) (*wire.Networks, error) {
	return get[wire.Networks](ctx, c, "/v1/networks", q.values())
}

// ListBackupSets returns a page of the instances and volumes that have backups, or are to get some.
func (c *Client) ListBackupSets(ctx context.Context, q ListQuery) (*wire.BackupSets, error) {
	return get[wire.BackupSets](ctx, c, "/v1/backup-sets", q.values())
}

// Backups returns the backups of an instance or a volume, which may be gone.
func (c *Client) Backups(ctx context.Context, address string) (*wire.Backups, error) {
	return get[wire.Backups](ctx, c, "/v1/backups", url.Values{"address": {address}})
}

// WithBackups returns a client whose Status and Instance need only the backups that a filter selects. They may get
// more. It shares its connections with c.
func (c *Client) WithBackups(f wire.BackupFilter) *Client {
	if len(f.String()) > wire.MaxBackupsHeader {
		f.Of = nil
	}
	s := *c
	s.backups = f.String()
	return &s
}

// About returns a client whose Status, Overview and ListInstances need only the guests that some words stand for, and
// their hosts. They may get more. It shares its connections with c.
func (c *Client) About(words ...string) *Client {
	s, escaped := *c, make([]string, len(words))
	for i, word := range words {
		escaped[i] = url.QueryEscape(word)
	}
	s.about = strings.Join(escaped, ",")
	if len(s.about) > wire.MaxAboutHeader {
		s.about = ""
	}
	return &s
}

// Host returns one host as last observed.
func (c *Client) Host(ctx context.Context, address string) (*wire.Host, error) {
	return get[wire.Host](ctx, c, "/v1/host", url.Values{"address": {address}})
}

// Volume returns one volume.
func (c *Client) Volume(ctx context.Context, address string) (*wire.VolumeDetail, error) {
	return get[wire.VolumeDetail](ctx, c, "/v1/volume", url.Values{"address": {address}})
}

// Image returns one image of the applied spec.
func (c *Client) Image(ctx context.Context, address string) (*wire.Image, error) {
	return get[wire.Image](ctx, c, "/v1/image", url.Values{"address": {address}})
}
