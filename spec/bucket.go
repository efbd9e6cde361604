package spec

import (
	"path"
	"slices"
)

// Bucket is a place for backups in S3-compatible storage. Only the controller connects to it.
type Bucket struct {
	Address   Address `json:"address"`
	Name      string  `json:"name"`
	Source    Source  `json:"source,omitzero"`
	Endpoint  string  `json:"endpoint"`         // scheme and host, with an optional port
	Bucket    string  `json:"bucket"`           // its name there
	Prefix    string  `json:"prefix,omitempty"` // a folder in it, without a slash at either end
	Region    string  `json:"region,omitempty"`
	CACert    string  `json:"ca_cert,omitempty"` // PEM; it replaces the system's authorities
	AccessKey Secret  `json:"access_key,omitzero"`
	SecretKey Secret  `json:"secret_key,omitzero"`
	Key       Address `json:"encrypt_with,omitempty"` // for the backups whose block names no BackupKey
	Sharing   Sharing `json:"sharing,omitempty"`

	Addressing Addressing `json:"addressing,omitempty"` // "" chooses by the endpoint
	// TrustChecksums lets the service's own checksums stand in for reading each upload back.
	TrustChecksums bool `json:"trust_checksums,omitempty"`
	// Unencrypted is encrypt_with = false: the backups whose block names no BackupKey may go there as they are.
	Unencrypted bool `json:"unencrypted,omitempty"`
}

// Addressing says where a request names its bucket.
type Addressing string

// The styles of addressing.
const (
	PathAddressing    Addressing = "path"    // https://ENDPOINT/BUCKET/KEY
	VirtualAddressing Addressing = "virtual" // https://BUCKET.ENDPOINT/KEY
)

// Head returns the bucket's address and name.
func (b *Bucket) Head() Head { return Head{b.Address, b.Name} }

// URL identifies the place, whatever its block is called and whichever credentials reach it.
func (b *Bucket) URL() string { return b.Endpoint + "/" + path.Join(b.Bucket, b.Prefix) }

// BackupKey is a key of age that encrypts backups.
type BackupKey struct {
	Address    Address `json:"address"`
	Name       string  `json:"name"`
	Source     Source  `json:"source,omitzero"`
	PrivateKey Secret  `json:"private_key,omitzero"`
	Recipient  string  `json:"recipient"` // the public key, by which backups name it
	Sharing    Sharing `json:"sharing,omitempty"`
}

// Head returns the key's address and name.
func (b *BackupKey) Head() Head { return Head{b.Address, b.Name} }

// BucketAt returns the first bucket with a URL, or nil.
func (s *Spec) BucketAt(url string) *Bucket {
	if at := slices.IndexFunc(s.Buckets, func(b Bucket) bool { return b.URL() == url }); at >= 0 {
		return &s.Buckets[at]
	}
	return nil
}

// KeyOf returns the key whose public key is recipient, or nil.
func (s *Spec) KeyOf(recipient string) *BackupKey {
	if at := slices.IndexFunc(s.BackupKeys, func(k BackupKey) bool { return k.Recipient == recipient }); at >= 0 {
		return &s.BackupKeys[at]
	}
	return nil
}
