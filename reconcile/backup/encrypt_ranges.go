package backup

import (
	"bufio"
	"bytes"
	"context"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"filippo.io/age"
	"golang.org/x/crypto/chacha20poly1305"
)

// fetchedChunks is how many chunks one request for a range of an encrypted file gets at most.
const fetchedChunks = 256

// chunkStart returns where the n-th chunk begins in an encrypted file.
func chunkStart(n int64) int64 { return ageHead + n*(ageChunk+ageTag) }

func (s encryptedStore) Open(ctx context.Context, name string) (Ranges, error) {
	key, err := s.access.identity(s.recipient)
	if err != nil {
		return Ranges{}, err
	}
	name += encrypted
	file, err := s.files.Open(ctx, name)
	if err != nil {
		return Ranges{}, err
	}
	from := &fetcher{ctx: ctx, file: file}
	blame := func(err error) error {
		if err == nil || from.err != nil { // An outage is no damage.
			return from.err
		}
		return fmt.Errorf("%w: %s: %.200s", ErrDamaged, name, err)
	}
	plain, size, err := age.DecryptReaderAt(from, file.Bytes, key)
	var reading sync.Mutex
	return Ranges{size, func(ctx context.Context, offset, length int64, w io.Writer) error {
		reading.Lock()
		defer reading.Unlock()
		defer func() { from.held = bytes.Buffer{} }() // A chain may have a thousand files open.
		from.ctx = ctx
		var buffer []byte
		for end := offset + min(length, size-offset); offset < end; offset += int64(len(buffer)) {
			first := offset / ageChunk
			last := min(first+fetchedChunks, (end+ageChunk-1)/ageChunk)
			if err := from.fetch(chunkStart(first), chunkStart(last)-chunkStart(first)); err != nil {
				return err
			}
			buffer = append(buffer[:0], make([]byte, min(end, last*ageChunk)-offset)...)
			if n, err := plain.ReadAt(buffer, offset); n < len(buffer) {
				return blame(err)
			}
			if _, err := w.Write(buffer); err != nil {
				return err
			}
		}
		return nil
	}}, blame(err)
}

// Resume seals the same content with the same key as the interrupted call, so the store gets the very same bytes.
func (s encryptedStore) Resume(ctx context.Context, name string, length int64, write func(int64, io.Writer) error) error {
	key, err := s.access.identity(s.recipient)
	if err != nil {
		return err
	}
	name += encrypted
	chunks := max(1, (length+ageChunk-1)/ageChunk)
	return s.files.Resume(ctx, name, ageHead+length+chunks*ageTag, func(from int64, w io.Writer) error {
		if from == 0 {
			return encrypt(w, key, func(w io.Writer) error { return write(0, w) })
		}
		seal, err := s.readCipher(ctx, name, key)
		if err != nil {
			return err
		}
		n := (from - ageHead) / (ageChunk + ageTag)
		return pipe(func(w io.Writer) error { return write(n*ageChunk, w) }, func(r io.Reader) error {
			return sealChunks(w, r, seal, n, length, from-chunkStart(n))
		})
	})
}

// readCipher returns what seals the chunks of a file, as c2sp.org/age specifies it. The library can't add to a file.
func (s encryptedStore) readCipher(ctx context.Context, name string, key age.Identity) (cipher.AEAD, error) {
	const nonceBytes = 16
	var head bytes.Buffer
	file, err := s.files.Open(ctx, name)
	if err == nil {
		err = file.Get(ctx, 0, ageHead, &head)
	}
	if err != nil {
		return nil, err
	}
	secret, err := age.DecryptHeader(head.Next(ageHead-nonceBytes), key)
	if err == nil {
		secret, err = hkdf.Key(sha256.New, secret, head.Bytes(), "payload", chacha20poly1305.KeySize)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %.200s", ErrDamaged, name, err)
	}
	return chacha20poly1305.New(secret)
}

// sealChunks writes the chunks of a content of that length from the n-th on, without their first skipped bytes. It
// writes the last only once r has ended well.
func sealChunks(w io.Writer, r io.Reader, seal cipher.AEAD, n, length, skipped int64) error {
	in, nonce, chunk := bufio.NewReader(r), make([]byte, chacha20poly1305.NonceSize), make([]byte, ageChunk+ageTag)
	for ; n*ageChunk < length; n, skipped = n+1, 0 {
		plain := chunk[:min(ageChunk, length-n*ageChunk)]
		if _, err := io.ReadFull(in, plain); err != nil {
			return err
		}
		if binary.BigEndian.PutUint64(nonce[3:], uint64(n)); (n+1)*ageChunk >= length {
			if _, err := in.ReadByte(); !errors.Is(err, io.EOF) {
				return errors.Join(err, errReaderLeft)
			}
			nonce[len(nonce)-1] = 1
		}
		if _, err := w.Write(seal.Seal(chunk[:0], nonce, plain, nil)[skipped:]); err != nil {
			return err
		}
	}
	return nil
}
