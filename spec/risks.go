package spec

import (
	"net/netip"
	"slices"
	"strings"
)

// IsLoopbackURL reports whether a URL stays on the machine that opens it.
func IsLoopbackURL(url string) bool {
	_, host, _ := strings.Cut(url, "://")
	if end := strings.IndexAny(host, "/?#"); end >= 0 {
		host = host[:end]
	}
	host = host[strings.LastIndexByte(host, '@')+1:]
	if port := strings.LastIndexByte(host, ':'); port > strings.LastIndexByte(host, ']') {
		host = host[:port]
	}
	ip, _ := netip.ParseAddr(strings.Trim(host, "[]"))
	return ip.IsLoopback() || strings.EqualFold(host, "localhost")
}

// IsPlainURL reports whether others on the network can alter what comes from a URL.
func IsPlainURL(url string) bool { return strings.HasPrefix(url, "http://") && !IsLoopbackURL(url) }

// LacksVerification reports whether others on the network could replace the image, although its block doesn't accept
// that. A checksum list that they can replace too verifies nothing.
func (i *Image) LacksVerification() bool {
	if i.Unverified || !IsPlainURL(i.Location) {
		return false
	}
	_, checksum := cutWording(i.Wording())
	return checksum == "" || IsPlainURL(checksum)
}

// NeedsKey reports whether the bucket takes only backups whose own block names a key.
func (b *Bucket) NeedsKey() bool { return b.Key == "" && !b.Unencrypted && !IsLoopbackURL(b.Endpoint) }

// HasVLANs reports whether the network says that its bridge carries VLANs.
func (n *Network) HasVLANs() bool { return n.SegmentationID != 0 || n.VLANFiltering }

// AcceptsRisks reports whether a bucket, image, volume, pool or device gives up a safe default.
func (s *Spec) AcceptsRisks() bool {
	for i := range s.Instances {
		if slices.ContainsFunc(s.Instances[i].Devices, func(d Device) bool { return d.AllowSetuid }) {
			return true
		}
	}
	return slices.ContainsFunc(s.Buckets, func(b Bucket) bool { return b.Unencrypted }) ||
		slices.ContainsFunc(s.Images, func(i Image) bool { return i.Unverified }) ||
		slices.ContainsFunc(s.Volumes, func(v Volume) bool { return v.Unverified }) ||
		slices.ContainsFunc(s.Pools, func(p Pool) bool { return p.AllowWorldReadable })
}
