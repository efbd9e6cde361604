package state

import (
	"bytes"
	"unicode/utf8"
)

// The functions of this file find where CBOR values end without decoding them, which the library has no cheap way to
// do. Callers hand whatever they don't recognise to the library.

// Major types of CBOR, and the arguments that announce one to eight more bytes (RFC 8949, section 3).
const (
	cborUnsigned, cborBytes, cborText, cborArray, cborMap, cborTag = 0, 2, 3, 4, 5, 6

	cborOneByte, cborEightBytes = 24, 27
	cborFalse, cborTrue         = 0xf4, 0xf5
	cborNull, cborUndefined     = 0xf6, 0xf7
)

// cutHead cuts the head of a value off data. ok is false for a truncated head or an indefinite length.
func cutHead(data []byte) (major byte, argument uint64, rest []byte, ok bool) {
	if len(data) == 0 {
		return 0, 0, nil, false
	}
	major, info, rest := data[0]>>5, data[0]&0x1f, data[1:]
	if info < cborOneByte {
		return major, uint64(info), rest, true
	}
	width := 1 << (info - cborOneByte)
	if info > cborEightBytes || width > len(rest) {
		return major, 0, rest, false
	}
	for _, b := range rest[:width] {
		argument = argument<<8 | uint64(b)
	}
	return major, argument, rest[width:], true
}

// skipValue returns the bytes after the first value of data.
func skipValue(data []byte) (rest []byte, ok bool) {
	for left := uint64(1); left > 0; left-- {
		if len(data) > 0 && data[0]-cborText<<5 < cborOneByte && int(data[0]&0x1f) < len(data) { // Most are short texts.
			data = data[1+data[0]&0x1f:]
			continue
		}
		major, n, rest, ok := cutHead(data)
		if !ok || major >= cborBytes && major <= cborMap && n > uint64(len(rest)) {
			return nil, false
		}
		switch major {
		case cborBytes, cborText:
			rest = rest[n:]
		case cborArray:
			left += n
		case cborMap:
			left += 2 * n
		case cborTag:
			left++
		}
		data = rest
	}
	return data, true
}

// cutText cuts a prefix and a text off data. If data begins otherwise, both results are nil.
func cutText(data []byte, prefix string) (text, rest []byte) {
	data, found := bytes.CutPrefix(data, []byte(prefix))
	major, n, rest, ok := cutHead(data)
	if !found || !ok || major != cborText || n > uint64(len(rest)) || !utf8.Valid(rest[:n]) {
		return nil, nil
	}
	return rest[:n], rest[n:]
}
