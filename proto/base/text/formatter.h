#pragma once
// spdlog calls a function template of fmt 9 that contains the whole formatter, 70 KiB of code. This declaration keeps
// each file that logs from compiling it again. Later versions of fmt have that function in their library.

#include <fmt/format.h>

#if FMT_VERSION < 100000
extern template void fmt::detail::vformat_to(fmt::detail::buffer<char>&, fmt::string_view, fmt::format_args,
                                             fmt::detail::locale_ref);
#endif
