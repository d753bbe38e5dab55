#include "textflag.h"

// func load(ranges []uintptr)
TEXT ·load(SB), NOSPLIT, $0-24
	MOVQ ranges_base+0(FP), SI
	MOVQ ranges_len+8(FP), CX

object:
	MOVQ (SI), AX
	MOVQ AX, BX
	ANDQ $63, BX

line:
	PREFETCHT0 (AX)
	ADDQ       $64, AX
	DECQ       BX
	JNZ        line
	ADDQ       $8, SI
	DECQ       CX
	JNZ        object
	RET
