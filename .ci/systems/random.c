// Rust programs, such as pydantic's core, get random bytes from a function of Windows 10 that Wine 8 lacks.
#include <windows.h>
#include <ntsecapi.h>

__declspec(dllexport) BOOL WINAPI ProcessPrng(void *bytes, SIZE_T count) {
    return RtlGenRandom(bytes, (ULONG)count);
}
