package state

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestRowsWithKeysOfAnyLength(t *testing.T) {
	for _, n := range []int{0, 1, 23, 24, 255, 256} {
		key := strings.Repeat("k", n)
		data, err := encoder.Marshal(rowOf[int]{Table: "life", Key: key, Value: 7})
		if err != nil {
			t.Fatal(err)
		}
		for end := range len(data) + 1 {
			value := 0
			got, err := decodeRow(data[:end], "host")
			if err == nil {
				err = decode(got.value, &value)
			}
			if whole := end == len(data); whole != (err == nil) ||
				whole && (string(got.key) != key || got.table != "life" || value != 7) {
				t.Errorf("%d of %d bytes: %+v, %v", end, len(data), got, err)
			}
		}
	}
}

func TestRowsOfAnySizeComeInAnyPieces(t *testing.T) {
	var st State
	for i, n := range []int{1, rowPiece - 200, 100, 100, 3 * rowPiece, 0, rowPiece} {
		st.Chunks = st.Chunks.With(fmt.Sprint(i), &Chunk{Data: bytes.Repeat([]byte{byte(i)}, n)})
	}
	var rows bytes.Buffer
	if err := writeRows(st, &rows); err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(rows.Bytes())
	if err := (&rowWriter{w: &rows}).write(tableEnd, "", sum[:]); err != nil {
		t.Fatal(err)
	}
	for _, pieces := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, iotest.DataErrReader} {
		got, err := readRows(pieces(bytes.NewReader(rows.Bytes())))
		if err != nil || Digest(got) != Digest(st) {
			t.Errorf("another state came back: %v", err)
		}
	}
}
