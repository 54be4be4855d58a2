"""wine-prng.py FILE writes a bcryptprimitives.dll for Wine 8, which lacks the function ProcessPrng that Go needs.

The library has no code. Its export table forwards ProcessPrng to RtlGenRandom, which has the same signature.
"""
import struct
import sys

ADDRESS = 0x1000  # of the only section in memory
BLOCK = 512  # the size of the headers and of the section in the file

# The section contains the export directory, its three tables with one entry each, and the strings.
library, name, target = b"bcryptprimitives.dll\0", b"ProcessPrng\0", b"advapi32.SystemFunction036\0"
tables, strings = ADDRESS + 40, ADDRESS + 52
exports = struct.pack("<IIHHIIIIIII", 0, 0, 0, 0, strings, 1, 1, 1, tables, tables + 4, tables + 8)
exports += struct.pack("<III", strings + len(library + name), strings + len(library), 0)
exports += library + name + target

# The DOS header, the file header for amd64, the optional header, the data directories and the section header.
headers = b"MZ".ljust(60, b"\0") + struct.pack("<I", 64)
headers += b"PE\0\0" + struct.pack("<HHIIIHH", 0x8664, 1, 0, 0, 0, 240, 0x2022)
headers += struct.pack("<HBBIIIIIQIIHHHHHHIIIIHHQQQQII", 0x20B, 0, 0, 0, BLOCK, 0, 0, 0, 0x180000000, 0x1000, BLOCK,
                       6, 0, 0, 0, 6, 0, 0, 0x2000, BLOCK, 0, 3, 0x160, 1 << 20, 4096, 1 << 20, 4096, 0, 16)
headers += struct.pack("<II", ADDRESS, len(exports)).ljust(128, b"\0")
headers += struct.pack("<8sIIIIIIHHI", b".rdata", len(exports), ADDRESS, BLOCK, BLOCK, 0, 0, 0, 0, 0x40000040)

with open(sys.argv[1], "wb") as file:
    file.write(headers.ljust(BLOCK, b"\0") + exports.ljust(BLOCK, b"\0"))
