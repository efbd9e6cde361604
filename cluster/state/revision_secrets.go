package state

import (
	"fmt"

	"github.com/novaplan/novaplan/spec"
)

// SecretsOf returns the sealed secrets of a revision whose chunks are kept, each as often as it was written: user
// data and passwords once, fence options for each host, URLs with a login for each image, and the keys of pools and
// backups.
func (st State) SecretsOf(rev *Revision) ([]spec.Secret, error) {
	t := transition{State: st}
	chunks, refused := t.findChunks(rev.Chunks)
	if refused != nil {
		return nil, fmt.Errorf("revision %d: %w: %v", rev.Number, ErrCorrupt, refused)
	}
	secrets, err := decodeSecrets(chunks)
	if err != nil {
		return nil, fmt.Errorf("revision %d: %w", rev.Number, err)
	}
	return secrets, nil
}

// decodeSecrets decodes only the items that hold secrets, because a revision may have a hundred thousand instances.
func decodeSecrets(chunks []Chunk) ([]spec.Secret, error) {
	data, err := decompress(chunks)
	if err != nil {
		return nil, err
	}
	var secrets []spec.Secret
	var s spec.Spec
	readers := map[string]func(item) error{}
	readers[kindHost] = blockReader(&s.Hosts, decodeBlock)
	readers[kindPool] = blockReader(&s.Pools, decodeBlock)
	readers[kindImage] = blockReader(&s.Images, decodeBlock)
	readers[kindVolume] = blockReader(&s.Volumes, decodeBlock)
	readers[kindBucket] = blockReader(&s.Buckets, decodeBlock)
	readers[kindBackupKey] = blockReader(&s.BackupKeys, decodeBlock)
	readers[kindSecret] = func(it item) error {
		var one spec.Secret
		err := decode(it.Whole, &one)
		secrets = append(secrets, one)
		return err
	}
	for it, err := range items(data) {
		if err != nil {
			return nil, err
		}
		if read := readers[it.Kind]; read != nil {
			if err := read(it); err != nil {
				return nil, err
			}
		}
	}
	return append(secrets, s.Secrets()...), nil
}

// stripSealed removes the sealed texts from an instance's secrets. Each is an item of its own.
func stripSealed(block any) {
	if in, ok := block.(*spec.Instance); ok {
		in.UserData = spec.Secret{HMAC: in.UserData.HMAC, Public: in.UserData.Public}
		in.AdminPass = spec.Secret{HMAC: in.AdminPass.HMAC}
	}
}

// checkKeysSealed rejects unsealed keys of Ceph, which the encoding would lose.
func checkKeysSealed(pools []spec.Pool) error {
	for i := range pools {
		if c := pools[i].Ceph; c != nil && !c.Key.IsZero() && len(c.Key.HMAC) == 0 {
			return fmt.Errorf("%s: its key was not sealed", pools[i].Address)
		}
	}
	return nil
}
