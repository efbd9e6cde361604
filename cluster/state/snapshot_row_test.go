package state

import (
	"strings"
	"testing"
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
			got, err := decodeRow(data[:end])
			if err == nil {
				err = decode(got.Value, &value)
			}
			if whole := end == len(data); whole != (err == nil) ||
				whole && (got.Key != key || got.Table != "life" || value != 7) {
				t.Errorf("%d of %d bytes: %+v, %v", end, len(data), got, err)
			}
		}
	}
}
