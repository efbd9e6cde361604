package state

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/spec"
)

// The kinds of item in a revision: first the spec without its blocks, then the secrets, then the blocks.
// These words are stored, so they never change.
const (
	kindSpec   = "spec"
	kindSecret = "secret"

	kindZone          = "zone"
	kindHost          = "host"
	kindAggregate     = "aggregate"
	kindPool          = "pool"
	kindBucket        = "bucket"
	kindBackupKey     = "backup_key"
	kindFlavor        = "flavor"
	kindImage         = "image"
	kindNetwork       = "network"
	kindGroup         = "servergroup"
	kindKeypair       = "keypair"
	kindSecurityGroup = "securitygroup"
	kindSnapshot      = "snapshot"
	kindVolume        = "volume"
	kindInstance      = "instance"
)

// EncodeSpec packs a spec into a manifest and its chunks. The first element of each block is written whole and the
// others as differences. Secrets must already be sealed, and equal user data is written once. Equal specs give equal
// bytes, and an edit changes only the chunks around it.
//
// Each chunk is returned once; the manifest lists them in order and may repeat one. The caller fills in the manifest's
// message and commit.
func EncodeSpec(s *spec.Spec) (*Revision, []Chunk, error) {
	return EncodeSpecWith(s, func(a, b func()) { a(); b() })
}

// EncodeSpecWith is EncodeSpec in two independent parts. runBoth must run them, and may do so at the same time.
func EncodeSpecWith(s *spec.Spec, runBoth func(a, b func())) (*Revision, []Chunk, error) {
	rest, instances := &specEncoder{w: &chunkWriter{}, sealed: map[string]bool{}}, &specEncoder{w: &chunkWriter{}}
	var restErr, instancesErr error
	runBoth(
		func() { restErr = rest.encodeAllButInstances(s) },
		func() { instancesErr = encodeBlocks(instances, kindInstance, s.Instances) },
	)
	if err := errors.Join(restErr, instancesErr); err != nil {
		return nil, nil, fmt.Errorf("encode revision: %w", err)
	}
	chunks := slices.Concat(rest.w.chunks, instances.w.chunks)
	names := digests(chunks)
	digest := digestOf([]byte(strings.Join(names, "\n")))
	return &Revision{Stack: s.Stack, Tenant: s.Tenant, Digest: digest, Chunks: names}, distinctChunks(chunks), nil
}

type specEncoder struct {
	w      *chunkWriter
	sealed map[string]bool // by HMAC: written already
}

func (e *specEncoder) encodeAllButInstances(s *spec.Spec) error {
	rest := *s
	rest.Zones, rest.Hosts, rest.Aggregates, rest.Pools, rest.Flavors = nil, nil, nil, nil, nil
	rest.Images, rest.Networks, rest.Groups, rest.Keypairs, rest.Snapshots, rest.Instances = nil, nil,
		nil, nil, nil, nil
	rest.Volumes, rest.SecurityGroups, rest.Buckets, rest.BackupKeys = nil, nil, nil, nil
	if err := e.writeWhole(kindSpec, "", &rest); err != nil {
		return err
	}
	e.w.flush()
	for i := range s.Instances {
		in := &s.Instances[i]
		if err := errors.Join(e.writeSecret(in.Address, "user_data", in.UserData),
			e.writeSecret(in.Address, "metadata.admin_pass", in.AdminPass)); err != nil {
			return err
		}
	}
	e.w.flush()
	err := errors.Join(checkFencesSealed(s.Hosts), checkLoginsSealed(s.Files()), checkKeysSealed(s.Pools),
		checkOffsiteSealed(s))
	if err != nil {
		return err
	}
	return errors.Join(
		encodeBlocks(e, kindZone, s.Zones),
		encodeBlocks(e, kindPool, s.Pools),
		encodeBlocks(e, kindFlavor, s.Flavors),
		encodeBlocks(e, kindImage, s.Images),
		encodeBlocks(e, kindNetwork, s.Networks),
		encodeBlocks(e, kindGroup, s.Groups),
		encodeBlocks(e, kindKeypair, s.Keypairs),
		encodeBlocks(e, kindSecurityGroup, s.SecurityGroups),
		encodeBlocks(e, kindSnapshot, s.Snapshots),
		encodeBlocks(e, kindAggregate, s.Aggregates),
		encodeBlocks(e, kindHost, s.Hosts),
		encodeBlocks(e, kindVolume, s.Volumes),
		encodeBlocks(e, kindBucket, s.Buckets),
		encodeBlocks(e, kindBackupKey, s.BackupKeys),
	)
}

// writeSecret writes a sealed value once. Instances refer to it by its HMAC.
func (e *specEncoder) writeSecret(owner spec.Address, name string, s spec.Secret) error {
	if s.IsZero() || e.sealed[string(s.HMAC)] {
		return nil
	}
	if len(s.HMAC) == 0 {
		return fmt.Errorf("%s: %s was not sealed", owner, name)
	}
	e.sealed[string(s.HMAC)] = true
	return e.writeWhole(kindSecret, string(s.HMAC), spec.Secret{HMAC: s.HMAC, Sealed: s.Sealed})
}

// checkFencesSealed rejects unsealed fence options, which the encoding would lose.
func checkFencesSealed(hosts []spec.Host) error {
	for i := range hosts {
		for _, fence := range hosts[i].Fences() {
			for name, s := range fence.Options {
				if _, plain := s.Plain(); plain && len(s.HMAC) == 0 {
					return fmt.Errorf("%s: fence option %s was not sealed", hosts[i].Address, name)
				}
			}
		}
	}
	return nil
}

// checkLoginsSealed rejects unsealed image URLs with credentials, which the encoding would lose.
func checkLoginsSealed(images []spec.Image) error {
	for i := range images {
		if url := images[i].SecretURL; !url.IsZero() && len(url.HMAC) == 0 {
			return fmt.Errorf("%s: the login of its source was not sealed", images[i].Address)
		}
	}
	return nil
}

// writeWhole writes a self-contained item.
func (e *specEncoder) writeWhole(kind, key string, v any) error {
	return e.w.add(key, itemOf[any]{Kind: kind, Whole: v})
}

// encodeBlocks writes the blocks of one kind. The first element of each block and of each chunk is written whole, and
// the others as differences from it.
func encodeBlocks[T any, B spec.Block[T]](e *specEncoder, kind string, blocks []T) error {
	layout := layoutOf[T]()
	var base, own, written T // declared once, because they escape to the heap
	var block spec.Address   // of base
	var last spec.Source
	for i := range blocks {
		own = blocks[i]
		stripSealed(&own)
		address := B(&own).Head().Address
		if !e.w.atChunkStart() && i > 0 && address.Block() == block {
			added, err := e.writeDelta(layout, kind, string(address), &base, &own)
			if err != nil {
				return err
			}
			if added {
				continue
			}
		}
		written = own
		last = layout.makeLinesRelative(&written, last)
		if err := e.writeWhole(kind, string(address), &written); err != nil {
			return err
		}
		base, block = own, address.Block()
	}
	e.w.flush()
	return nil
}

// writeDelta writes a block as its difference from base, which must be in the current chunk. It adds nothing if that
// chunk is full.
func (e *specEncoder) writeDelta(layout *blockLayout, kind, key string, base, block any) (added bool, err error) {
	delta, zero := layout.difference(base, block)
	return e.w.tryAdd(key, itemOf[any]{Kind: kind, Delta: delta, Zero: zero})
}

// blockLayout describes the fields of a block type.
type blockLayout struct {
	names        []string // encoded field names
	sourceFields []int    // indexes of the spec.Source fields, the block's own first

	fields []reflect.StructField // all fields, tagged omitzero
	delta  reflect.Type          // a struct of those fields; built on first use
	read   valueReader           // of that struct; likewise
}

func layoutOf[T any]() *blockLayout {
	t := reflect.TypeFor[T]()
	s := &blockLayout{}
	for i := range t.NumField() {
		field := t.Field(i)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		field.Tag = reflect.StructTag(`json:"` + name + `,omitzero"`)
		s.fields, s.names = append(s.fields, field), append(s.names, name)
		if field.Type == reflect.TypeFor[spec.Source]() {
			s.sourceFields = append(s.sourceFields, i)
		}
	}
	return s
}

// newDelta returns a pointer to an empty difference. The type is built lazily, because building it costs more than
// encoding most specs.
func (s *blockLayout) newDelta() reflect.Value {
	if s.delta == nil {
		s.delta = reflect.StructOf(s.fields)
	}
	return reflect.New(s.delta)
}

// decodeDelta returns a pointer to a decoded difference.
func (s *blockLayout) decodeDelta(data []byte) (reflect.Value, error) {
	delta := s.newDelta()
	if s.read == nil {
		s.read = newValueReader(s.delta)
	}
	if rest, ok := s.read(data, delta.Elem()); ok && len(rest) == 0 {
		return delta, nil
	}
	delta = s.newDelta()
	return delta, decode(data, delta.Interface())
}

// makeLinesRelative makes a block's line number relative to the last whole block in the same file, and the line numbers
// inside it relative to the block. Inserting a line at the top of a file then changes only one item. It returns the
// block's position, to be passed as last for the next block.
func (s *blockLayout) makeLinesRelative(block any, last spec.Source) (at spec.Source) {
	return s.offsetLines(block, last, -1)
}

// makeLinesAbsolute undoes makeLinesRelative.
func (s *blockLayout) makeLinesAbsolute(block any, last spec.Source) (at spec.Source) {
	return s.offsetLines(block, last, 1)
}

func (s *blockLayout) offsetLines(block any, last spec.Source, sign int) (at spec.Source) {
	for n, i := range s.sourceFields {
		source := reflect.ValueOf(block).Elem().Field(i).Addr().Interface().(*spec.Source)
		written := *source
		if source.File == last.File {
			source.Line += sign * last.Line
		}
		if n == 0 {
			last = written // later fields are relative to the block's absolute position
			if sign > 0 {
				last = *source
			}
			at = last
		}
	}
	return at
}

// difference returns a struct of the delta type with the fields of next that differ from base, and
// the names of those that are zero in next only.
func (s *blockLayout) difference(base, next any) (delta any, zero []string) {
	a, b := reflect.ValueOf(base).Elem(), reflect.ValueOf(next).Elem()
	d := s.newDelta().Elem()
	for i := range s.names {
		if sameField(a.Field(i), b.Field(i)) {
			continue
		}
		if b.Field(i).IsZero() {
			zero = append(zero, s.names[i])
		} else {
			d.Field(i).Set(b.Field(i))
		}
	}
	return d.Addr().Interface(), zero
}

// sameField is reflect.DeepEqual with a fast path for shared maps, slices and pointers.
func sameField(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.String:
		return a.String() == b.String()
	case reflect.Int, reflect.Int64:
		return a.Int() == b.Int()
	case reflect.Map, reflect.Slice:
		if a.Pointer() == b.Pointer() && a.Len() == b.Len() {
			return true
		}
		if texts, ok := reflect.TypeAssert[map[string]string](a); ok { // such as the labels of each host
			return a.IsNil() == b.IsNil() && maps.Equal(texts, b.Interface().(map[string]string))
		}
	case reflect.Pointer:
		if a.Pointer() == b.Pointer() {
			return true
		}
	}
	if a.Type().Comparable() && a.Kind() != reflect.Pointer && a.Comparable() && b.Comparable() {
		return a.Equal(b)
	}
	if a.IsZero() && b.IsZero() { // The next line would copy both.
		return true
	}
	return reflect.DeepEqual(a.Interface(), b.Interface())
}

// SpecOf decodes a kept revision. One that gave its stack to the API stands for the stack's objects while it is in
// force, and for no block afterwards.
func (st State) SpecOf(rev *Revision) (*spec.Spec, error) {
	if rev.API && st.Head(rev.Stack) == rev.Number {
		return st.specOfObjects(rev.Stack), nil
	} else if rev.API {
		return &spec.Spec{Stack: rev.Stack, Tenant: true}, nil
	}
	t := transition{State: st}
	chunks, refused := t.findChunks(rev.Chunks)
	if refused != nil {
		return nil, fmt.Errorf("revision %d: %w: %v", rev.Number, ErrCorrupt, refused)
	}
	if !rev.Tenant && len(st.Tenants()) == 0 { // The record has about as many instances as this spec.
		if s, ok := decodeChunkwise(chunks, st.Instances.Len()); ok {
			return s, nil
		}
	}
	s, err := DecodeSpec(chunks...)
	if err != nil {
		return nil, fmt.Errorf("revision %d: %w", rev.Number, err)
	}
	return s, nil
}

// DecodeSpec reads what EncodeSpec wrote, chunks in the order of the manifest. Instances of one
// block, and those with equal bodies, share their maps and slices.
func DecodeSpec(chunks ...Chunk) (*spec.Spec, error) {
	data, err := decompress(chunks)
	if err != nil {
		return nil, err
	}
	d := newSpecDecoder()
	d.spec.Instances = slices.Grow(d.spec.Instances, countKind(data, kindInstance))
	if err := readItems(data, d.readers); err != nil {
		return nil, err
	}
	return d.finish(), nil
}

// decodeChunkwise is DecodeSpec for chunks of the record, without holding their content all at once. instances is a
// guess. ok is false if an item spans chunks or anything else fails.
func decodeChunkwise(chunks []Chunk, instances int) (_ *spec.Spec, ok bool) {
	d := newSpecDecoder()
	d.spec.Instances = make([]spec.Instance, 0, instances+instances/16)
	var data []byte
	var err error
	for i := range chunks {
		data, err = decompressor.DecodeAll(chunks[i].Data, data[:0])
		if err != nil || readItems(data, d.readers) != nil {
			return nil, false
		}
	}
	if n := len(d.spec.Instances); n == 0 || n < cap(d.spec.Instances)/4*3 { // A server would keep the spare room.
		d.spec.Instances = append([]spec.Instance(nil), d.spec.Instances...)
	}
	d.spec.Instances = slices.Clip(d.spec.Instances)
	return d.finish(), true
}

// specDecoder builds a spec from the items that its readers are given.
type specDecoder struct {
	spec    *spec.Spec
	secrets map[string][]byte           // by HMAC
	readers map[string]func(item) error // by kind
}

func newSpecDecoder() specDecoder {
	s := &spec.Spec{}
	secrets := map[string][]byte{}
	readers := map[string]func(item) error{
		kindSpec: func(it item) error { return decode(it.Whole, s) },
		kindSecret: func(it item) error {
			var sealed spec.Secret
			err := decode(it.Whole, &sealed)
			secrets[string(sealed.HMAC)] = sealed.Sealed
			return err
		},
	}
	readers[kindZone] = blockReader(&s.Zones, decodeBlock)
	readers[kindHost] = blockReader(&s.Hosts, decodeBlock)
	readers[kindAggregate] = blockReader(&s.Aggregates, decodeBlock)
	readers[kindPool] = blockReader(&s.Pools, decodeBlock)
	readers[kindBucket] = blockReader(&s.Buckets, decodeBlock)
	readers[kindBackupKey] = blockReader(&s.BackupKeys, decodeBlock)
	readers[kindFlavor] = blockReader(&s.Flavors, decodeBlock)
	readers[kindImage] = blockReader(&s.Images, decodeBlock)
	readers[kindNetwork] = blockReader(&s.Networks, decodeBlock)
	readers[kindGroup] = blockReader(&s.Groups, decodeBlock)
	readers[kindKeypair] = blockReader(&s.Keypairs, decodeBlock)
	readers[kindSecurityGroup] = blockReader(&s.SecurityGroups, decodeBlock)
	readers[kindSnapshot] = blockReader(&s.Snapshots, decodeBlock)
	readers[kindVolume] = blockReader(&s.Volumes, decodeBlock)
	readers[kindInstance] = blockReader(&s.Instances, instanceBodies{}.decode)
	return specDecoder{s, secrets, readers}
}

// finish gives the instances their sealed texts, and returns the spec.
func (d specDecoder) finish() *spec.Spec {
	for i := range d.spec.Instances {
		in := &d.spec.Instances[i]
		in.UserData.Sealed = d.secrets[string(in.UserData.HMAC)]
		in.AdminPass.Sealed = d.secrets[string(in.AdminPass.HMAC)]
	}
	return d.spec
}

func readItems(data []byte, readers map[string]func(item) error) error {
	n := 0
	for it, err := range items(data) {
		n++
		if err != nil {
			return fmt.Errorf("record %d: %w", n, err)
		}
		read := readers[it.Kind]
		if read == nil {
			return fmt.Errorf("record %d is a %q: %w", n, it.Kind, ErrNewer)
		}
		if err := read(it); err != nil {
			return fmt.Errorf("record %d: %w", n, err)
		}
	}
	return nil
}

func decodeBlock[T any](data []byte, block *T) error { return decode(data, block) }

// blockReader returns the reader of one block type, which appends to blocks.
func blockReader[T any](blocks *[]T, decodeWhole func([]byte, *T) error) func(item) error {
	s := layoutOf[T]()
	base := -1
	var last spec.Source
	return func(it item) error {
		n := len(*blocks)
		if n == cap(*blocks) { // append would grow a long list by quarters, and copy it five times over
			*blocks = slices.Grow(*blocks, max(1, n))
		}
		*blocks = (*blocks)[:n+1]
		block := &(*blocks)[n]
		if it.Whole != nil {
			err := decodeWhole(it.Whole, block)
			last = s.makeLinesAbsolute(block, last)
			base = len(*blocks) - 1
			return err
		}
		if base < 0 {
			return fmt.Errorf("a difference from nothing: %w", ErrCorrupt)
		}
		delta, err := s.decodeDelta(it.Delta)
		if err != nil {
			return err
		}
		*block = (*blocks)[base]
		s.patch(reflect.ValueOf(block).Elem(), delta.Elem(), it.Zero)
		return nil
	}
}

// patch sets the fields of block that delta has, and empties those in zero.
func (s *blockLayout) patch(block, delta reflect.Value, zero []string) {
	for i, name := range s.names {
		if !delta.Field(i).IsZero() {
			block.Field(i).Set(delta.Field(i))
		}
		for _, z := range zero {
			if z == name {
				block.Field(i).SetZero()
			}
		}
	}
}

// distinctChunks drops repeated chunks.
func distinctChunks(chunks []Chunk) []Chunk {
	seen := make(map[string]bool, len(chunks))
	var kept []Chunk
	for _, c := range chunks {
		if !seen[c.Digest] {
			seen[c.Digest] = true
			kept = append(kept, c)
		}
	}
	return kept
}
