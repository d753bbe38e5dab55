#include "textflag.h"

// func load(ranges []uintptr)
TEXT ·load(SB), NOSPLIT, $0-24
	MOVD ranges_base+0(FP), R0
	MOVD ranges_len+8(FP), R1

object:
	MOVD.P 8(R0), R2
	AND    $63, R2, R3

line:
	PRFM (R2), PLDL1KEEP
	ADD  $64, R2
	SUB  $1, R3
	CBNZ R3, line
	SUB  $1, R1
	CBNZ R1, object
	RET
