package libvirt

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/domainxml"
)

// peerURIOf returns the URI by which other hosts log in to a host.
func peerURIOf(dest hypervisor.Target) string { return cmp.Or(dest.PeerURI, dest.URI) }

// parsePeer parses the URI of a peer. It refuses unix sockets, which another host would resolve to itself.
func parsePeer(uri string) (dial.Endpoint, error) {
	e, err := dial.ParseURI(uri)
	if err == nil && e.Transport == dial.TransportUnix {
		err = fmt.Errorf("%s can't be reached from another host: set the destination's peer_uri", uri)
	}
	return e, err
}

// migrationSource describes a guest's hypervisor before its migration.
type migrationSource struct {
	virtType string // of the domain
	qemu     int    // the version installed on the host
	libvirt  int
}

// mustPause reports whether a guest has to be paused while its memory is copied, because it could lose writes
// otherwise. A request that limits the downtime or allows post-copy needs a running guest, and takes that risk.
func mustPause(req hypervisor.MigrateRequest, source migrationSource) bool {
	return hypervisor.LosesWrites(source.virtType, source.qemu) && req.MaxDowntimeMs <= 0 && !req.PostCopy
}

// migrationFlags returns libvirt's flags for a request. Migrations are peer to peer, so that the death of a controller
// strands no guest. MigrateUnsafe is set only if the spec declares the storage shared, which libvirt can't detect for a
// plain directory.
//
// Without MigrateLive, libvirt pauses the guest once its disks are copied, and resumes it on whichever host it ends up.
//
// An encrypted migration is parallel. GnuTLS changes its key after each 2^24 records, and then frees what another of
// QEMU's threads may be reading with, which kills the guest (QEMU's issue 1937). Parallel connections are only written
// to, and the main one then carries too little. Those of disks have a single thread.
func migrationFlags(req hypervisor.MigrateRequest, source migrationSource) golibvirt.DomainMigrateFlags {
	flags := golibvirt.MigratePeer2peer | golibvirt.MigratePersistDest | golibvirt.MigrateUndefineSource |
		golibvirt.MigrateChangeProtection | golibvirt.MigrateAbortOnError
	if !mustPause(req, source) {
		flags |= golibvirt.MigrateLive
	}
	if !req.NoAutoConverge {
		flags |= golibvirt.MigrateAutoConverge
	}
	if req.Encrypted {
		flags |= golibvirt.MigrateTLS | golibvirt.MigrateParallel
	} else if req.PostCopy {
		flags |= golibvirt.MigratePostcopy
	}
	if req.SynchronousWrites {
		flags |= golibvirt.MigrateNonSharedSynchronousWrites
	}
	if req.SharedStorage {
		flags |= golibvirt.MigrateUnsafe
	}
	if len(req.CopyDisks) > 0 && req.Flatten {
		flags |= golibvirt.MigrateNonSharedDisk
	} else if len(req.CopyDisks) > 0 {
		flags |= golibvirt.MigrateNonSharedInc
	}
	return flags
}

// tlsFlag returns MigrateTLS or 0.
func tlsFlag(encrypted bool) golibvirt.DomainMigrateFlags {
	if encrypted {
		return golibvirt.MigrateTLS
	}
	return 0
}

// uriParam directs both memory and disks to an address. It has no port, so the destination picks free ones.
func uriParam(address string) golibvirt.TypedParam {
	if strings.Contains(address, ":") {
		address = "[" + address + "]"
	}
	return textParam(golibvirt.MigrateParamURI, (&url.URL{Scheme: "tcp", Host: address}).String())
}

// noViewerRelocation is a graphics URI that keeps libvirt from redirecting SPICE viewers, which it does only for the
// scheme spice (qemuMigrationSrcGraphicsRelocate). It would send them to the destination's listen address, 127.0.0.1.
// For a tunnelled viewer that is its own machine, where the port may belong to another guest.
const noViewerRelocation = "vnc://localhost"

// migrationParams returns libvirt's parameters for a request, given the domain's live and persistent XML.
func migrationParams(req hypervisor.MigrateRequest, live, persistent string) ([]golibvirt.TypedParam, error) {
	live, err := domainxml.DropGeneratedLabels(live, persistent)
	if err != nil {
		return nil, err
	}
	// A disk that keeps its path may be in only one of the documents, as an ISO file that was inserted for one run.
	req.Renames = slices.DeleteFunc(slices.Clone(req.Renames), func(f hypervisor.DiskRename) bool {
		return f.From == f.To
	})
	plugged := req
	plugged.NICs = domainxml.NICsIn(live, req.NICs)
	destLive, err := destinationXML(plugged, live)
	if err != nil {
		return nil, err
	}
	destPersistent, err := destinationXML(req, persistent)
	if err == nil && req.Name != "" { // libvirt wants the old name in the live XML, and renames only that.
		destPersistent, err = domainxml.Rename(destPersistent, req.Name)
	}
	if err != nil {
		return nil, err
	}
	params := []golibvirt.TypedParam{
		textParam(golibvirt.MigrateParamDestXML, destLive),
		textParam(golibvirt.MigrateParamPersistXML, destPersistent),
	}
	if decoded, err := domainxml.Decode(live); err == nil && decoded.SPICE {
		params = append(params, textParam(golibvirt.MigrateParamGraphicsURI, noViewerRelocation))
	}
	if req.Name != "" {
		params = append(params, textParam(golibvirt.MigrateParamDestName, req.Name))
	}
	if req.Address != "" {
		params = append(params, uriParam(req.Address))
	}
	// In a parallel migration, libvirt 9.0 would have QEMU expect the empty name on the connections of disks.
	if name := cmp.Or(req.Via, req.Address); req.Encrypted && name != "" {
		params = append(params, textParam(golibvirt.MigrateParamTLSDestination, name))
	}
	if req.BandwidthMiBps > 0 {
		params = append(params, golibvirt.TypedParam{
			Field: golibvirt.MigrateParamBandwidth,
			Value: *golibvirt.NewTypedParamValueUllong(uint64(req.BandwidthMiBps)),
		})
	}
	if len(req.CopyDisks) == 0 {
		return params, nil
	}
	devices, err := diskDevices(live, req.CopyDisks)
	for _, dev := range devices {
		params = append(params, textParam(golibvirt.MigrateParamMigrateDisks, dev))
	}
	return params, err
}

// destinationXML returns a definition as the destination gets it.
func destinationXML(req hypervisor.MigrateRequest, before string) (string, error) {
	text, err := domainxml.RenameMedia(before, req.Media)
	if err == nil {
		text, err = withPrivateDisplays(text, req.Stamp)
	}
	if err == nil && req.Name != "" {
		text, err = leaveNova(text, req.Name, req.Stamp.Instance, req.NICs)
	}
	if err == nil && req.Pinning != nil {
		text, err = domainxml.Repin(text, *req.Pinning)
	}
	if err == nil {
		text, err = domainxml.Retarget(text, req.Stamp, req.NICs, req.Renames)
	}
	if err != nil {
		return "", err
	}
	return domainxml.FollowChange(before, text, true)
}

// diskDevices returns the device names, such as vda, of the disks with the given paths.
func diskDevices(text string, paths []string) ([]string, error) {
	decoded, err := domainxml.Decode(text)
	if err != nil {
		return nil, err
	}
	devs := map[string]string{}
	for _, d := range decoded.Disks {
		devs[d.Path] = d.Dev
	}
	var devices []string
	for _, path := range paths {
		dev, ok := devs[path]
		if !ok {
			return nil, fmt.Errorf("the domain has no disk %s", path)
		}
		devices = append(devices, dev)
	}
	return devices, nil
}

// textParam returns a parameter of type string.
func textParam(name, value string) golibvirt.TypedParam {
	return golibvirt.TypedParam{Field: name, Value: *golibvirt.NewTypedParamValueString(value)}
}
